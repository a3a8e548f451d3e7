package move

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/state/pair"
	"skep/store"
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

func TestOnlyAMoveOfAPinNeedsEveryManagerUpgraded(t *testing.T) {
	t.Parallel()
	older := errors.New("upgrade the manager")
	for services, want := range map[string]error{"web a" + readsFolder: older, "db a data": nil} {
		s := backuptest.New(t, services).Store.Read()
		server := &Server{
			Mover:          &Mover{Nodes: emptyFolders{}},
			Current:        func(context.Context) (*store.Snapshot, error) { return s, nil },
			SupportsPins:   func() error { return older },
			SupportsStacks: func() error { return older },
		}
		plan, err := server.PlanVolumeMoves(t.Context(), &skep.PlanVolumeMovesRequest{From: "a"})
		if !errors.Is(err, want) || want == nil && len(plan.Moves) != 1 {
			t.Errorf("%s: got %v and %v, want the error %v", services, plan, err, want)
		}
	}
}
