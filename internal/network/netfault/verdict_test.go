package netfault

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

func TestVerdictOfTwoNodes(t *testing.T) {
	r := &skep.CheckNetworkResponse{CheckedAt: timestamppb.Now(), Nodes: []*skep.ProbedNode{{}, {}}, Links: []*skep.ProbedLink{{}, {}}}
	if got := VerdictOf(r).Text; got != "Both links work." {
		t.Errorf("got %q", got)
	}
}
