package move

import (
	"context"
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/state/pair"
)

// emptyFolders answers for nodes, some of which have no files in /conf.
type emptyFolders struct {
	Nodes
	on string
}

func (e emptyFolders) Ask(_ context.Context, m pair.Machine, r *skep.ManagerMessage) (*skep.NodeMessage, error) {
	reply := &skep.NodeMoveReply{AvailableBytes: 1 << 30}
	if m.Engine.Id == "a" {
		reply.Volumes = []*skep.InspectedVolume{{Volume: &skep.MovedVolume{Name: "data", Id: "data@a"}}}
	}
	if strings.Contains(e.on, m.Engine.Id) && slices.Contains(r.GetMove().Paths, "/conf/") {
		reply.MissingPaths = []string{"/conf/"}
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Move{Move: reply}}, nil
}

func TestDrainTakesAPinnedServiceToANodeWithItsFiles(t *testing.T) {
	t.Parallel()
	s := backuptest.New(t, "web a"+readsFolder).Store.Read()
	for emptyOn, want := range map[string]string{
		"": "service web to b", "b": "service web to c", "abc": "service web to b", "bc": "node b lacks it or its files",
	} {
		plan, err := makePlan(t.Context(), s, means{nodes: emptyFolders{on: emptyOn}}, &skep.PlanVolumeMovesRequest{From: "a"})
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(plan.Warnings, "; ")
		for _, m := range plan.Moves {
			got = Summary(m) + " to " + m.To.Hostname
		}
		if !strings.Contains(got, want) {
			t.Errorf("empty on %q: got %q, want %q", emptyOn, got, want)
		}
	}
}
