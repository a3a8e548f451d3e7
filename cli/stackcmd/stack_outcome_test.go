package stackcmd

import (
	"testing"

	"skep/api/skep"
)

func TestOtherServicesLackTheGuestThatHasFailed(t *testing.T) {
	t.Parallel()
	got := otherServices(&skep.StackDeploy{
		FailedService: "vpn", Cause: "service side failed to converge: exit 1",
		Services: []*skep.DeployedService{
			{Name: "vpn", Id: "1", Failed: true, Changed: true, Text: "runs, but service side failed to converge"},
			{Name: "side", Id: "2", Reason: "exit 1", Text: "0/1 running"},
			{Name: "sidecar", Id: "3", Reason: "no node", Text: "0/1 running"},
		},
	})
	if got != "\nOther services:\n  sidecar 0/1 running" {
		t.Errorf("got %q", got)
	}
}
