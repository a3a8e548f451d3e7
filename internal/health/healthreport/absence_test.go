package healthreport

import (
	"crypto/x509"
	"testing"
	"time"

	"skep/api/skep"
)

func TestCertificateOfAnUnreachableManagerFollowsFromItsLoss(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for reachability, want := range map[skep.ManagerHealth_Reachability]string{
		skep.ManagerHealth_REACHABLE: "", skep.ManagerHealth_UNREACHABLE: "node-down/m1",
	} {
		for _, left := range []time.Duration{time.Minute, -time.Minute} {
			h := newCheck(Facts{Now: now})
			h.managers = []*manager{{
				&skep.ManagerHealth{NodeId: "m1", Reachability: reachability},
				&x509.Certificate{NotBefore: now.Add(-time.Hour), NotAfter: now.Add(left)},
			}}
			h.checkCertificates()
			if got := h.response.Problems; len(got) != 1 || got[0].CausedBy != want {
				t.Errorf("%v with %v left: got %v, want the cause %q", reachability, left, got, want)
			}
		}
	}
}
