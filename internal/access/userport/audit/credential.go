package audit

import (
	"skep/api"
	"skep/internal/access/rights"
)

// credentialIn names the credential that a response gives to c, or returns "".
func credentialIn(c *rights.Caller, response any) string {
	var cluster *api.Cluster
	switch r := response.(type) {
	case interface{ GetUnlockKey() []byte }:
		if len(r.GetUnlockKey()) > 0 {
			return "the unlock key"
		}
	case interface{ GetCluster() *api.Cluster }:
		cluster = r.GetCluster()
	case interface{ GetClusters() []*api.Cluster }:
		if all := r.GetClusters(); len(all) > 0 {
			cluster = all[0]
		}
	}
	if cluster.GetRootCa().GetJoinTokens() != nil && !c.Restricted() { // other roles get placeholders
		return "the join tokens"
	}
	return ""
}
