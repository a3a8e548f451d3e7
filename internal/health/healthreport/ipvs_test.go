package healthreport_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/network/ipvs"
	"skep/internal/sites/site"
	"skep/store"
)

// Unlike Traefik, Caddy and nginx connect to a site's virtual IP. The sites do not need each other.
func TestAnotherProxyWithoutIPVSIsCutOffFromItsSites(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	cutoffs := func() (what []string) {
		for _, p := range w.report().Problems {
			if strings.HasPrefix(p.Id, "no-ipvs") {
				what = append(what, p.What)
			}
		}
		return what
	}
	w.startWeb("replicas=1")
	w.plugin("ad", ipvs.MissingPlugin().Type, ipvs.MissingPlugin().Name)
	w.run("node a network=overlay; network proxy subnet=10.0.9.0/24")
	w.Do(t, func(tx *store.Tx) error {
		n, _ := tx.Networks.Get("proxy")
		n = proto.CloneOf(n)
		n.Spec.Annotations.Name = site.ProxyNetwork
		return tx.Update(n)
	})
	w.run("service blog network=proxy; task t2 RUNNING; service shop network=proxy; task t3 RUNNING")
	if got := cutoffs(); len(got) > 0 {
		t.Errorf("without a proxy, got %q", got)
	}
	w.run("service caddy network=proxy port=80; task t4 RUNNING")
	want := []string{"node a has no IPVS, so caddy.1 cannot reach blog and shop there"}
	if got := cutoffs(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	reported(&skep.HostNetwork{FirewallBackend: skep.HostNetwork_NFTABLES})(w)
	if got := cutoffs(); len(got) > 0 {
		t.Errorf("with the nftables backend, got %q", got)
	}
}
