package move

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
	"skep/store"
	"skep/store/collection"
)

const inProject = inShop + " " + state.ComposeLabel + "=true"

// withKeys answers for nodes on which some containers have a key.
type withKeys struct {
	oneVolume
	// sizes has the bytes in each container, by task ID. Any other container is gone.
	sizes   map[string]uint64
	failure error
	copied  []string
}

func (w *withKeys) Ask(ctx context.Context, m pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
	r := message.GetMove()
	if r.Action != skep.NodeMoveRequest_MEASURE_FILES {
		return w.oneVolume.Ask(ctx, m, message)
	}
	reply := &skep.NodeMoveReply{}
	if size, exists := w.sizes[r.TaskIds[0]]; exists {
		reply.ContainerFiles = &skep.ContainerFiles{TaskId: r.TaskIds[0], SizeBytes: size, Files: min(size, 1), Largest: []string{"/key"}}
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Move{Move: reply}}, nil
}

func (w *withKeys) Splice(_ context.Context, from, to pair.Machine, send, _ *skep.NodeMoveRequest, _ func(uint64)) (*skep.NodeMoveReply, error) {
	if send.Action != skep.NodeMoveRequest_SEND_FILES {
		return &skep.NodeMoveReply{}, nil
	}
	w.copied = append(w.copied, send.TaskIds[0]+" from "+from.Engine.Id+" to "+to.Engine.Id)
	return &skep.NodeMoveReply{}, w.failure
}

// newProject returns a swarm of this release with db on a, which has a volume, and web on some node.
func newProject(t *testing.T, webOn string) *backuptest.Swarm {
	swarm := backuptest.New(t, "db a data"+inProject+"; web "+webOn+inProject)
	for _, id := range []string{"ad", "bd", "cd"} {
		runRelease(swarm, id, version.String())
	}
	return swarm
}

func runRelease(swarm *backuptest.Swarm, swarmd, release string) {
	swarm.EditNode(swarmd, func(n *api.Node) { n.Description.Engine.EngineVersion = release })
}

func stopWeb(swarm *backuptest.Swarm) {
	swarm.Do(func(tx *store.Tx) error {
		svc, _ := tx.Services.Get("web")
		svc = proto.CloneOf(svc)
		svc.Spec = state.WithStackStopped(svc.Spec, true)
		return tx.Update(svc)
	})
}

func overlapWeb(swarm *backuptest.Swarm) {
	swarm.Do(func(tx *store.Tx) error {
		svc, _ := tx.Services.Get("web")
		svc = proto.CloneOf(svc)
		svc.Spec.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
		return tx.Update(svc)
	})
}

func TestPlanOfTheFilesOutsideVolumes(t *testing.T) {
	t.Parallel()
	stack, drain := &skep.PlanVolumeMovesRequest{Stack: "shop", To: "b"}, &skep.PlanVolumeMovesRequest{From: "a", To: "b"}
	for name, c := range map[string]struct {
		request *skep.PlanVolumeMovesRequest
		webOn   string
		webSize uint64
		before  func(*backuptest.Swarm)
		// moved has the services that the plan stops, and taken those whose files it takes along.
		moved, taken, warning string
	}{
		"a stack":                  {request: stack, webOn: "a", webSize: 1, moved: "db web", taken: "db web"},
		"a third node":             {request: stack, webOn: "c", webSize: 1, moved: "db web", taken: "db web"},
		"on the destination":       {request: stack, webOn: "b", webSize: 1, moved: "db", taken: "db"},
		"a volume":                 {request: &skep.PlanVolumeMovesRequest{Volume: "data", To: "b"}, webOn: "a", webSize: 1, moved: "db", taken: "db"},
		"a drain":                  {request: drain, webOn: "a", webSize: 1, moved: "db web", taken: "db web"},
		"a drain without files":    {request: drain, webOn: "a", moved: "db", taken: "db"},
		"a drain of another node":  {request: drain, webOn: "c", webSize: 1, moved: "db", taken: "db"},
		"at the limit":             {request: stack, webOn: "a", webSize: maxFileBytes, moved: "db web", taken: "db web"},
		"stopped, but has no file": {request: stack, webOn: "a", before: stopWeb, moved: "db web", taken: "db"},
		"too large": {
			request: stack, webOn: "a", webSize: maxFileBytes + 1, moved: "db web", taken: "db",
			warning: "web.1 leaves behind the files outside its volumes (/key; 100MiB): they exceed 100MiB",
		},
		"stopped":                {request: stack, webOn: "a", webSize: 1, before: stopWeb, moved: "db web", taken: "db web", warning: "(/key; 1B) only if it is started"},
		"stopped in a drain":     {request: drain, webOn: "a", webSize: 1, before: stopWeb, moved: "db web", taken: "db web", warning: "only if it is started"},
		"start-first in a drain": {request: drain, webOn: "a", webSize: 1, before: overlapWeb, moved: "db", taken: "db"},
		"a third node that is down": {
			request: stack, webOn: "c", before: func(s *backuptest.Swarm) { s.Lose("c") }, moved: "db web", taken: "db",
			warning: "web.1 leaves behind any files that it has outside its volumes: node c is down",
		},
		"an earlier swarmd": {
			request: stack, webOn: "a", before: func(s *backuptest.Swarm) { runRelease(s, "bd", "0.13.0") }, moved: "db web",
			warning: "the swarmd of node b cannot move them",
		},
	} {
		swarm := newProject(t, c.webOn)
		if c.before != nil {
			c.before(swarm)
		}
		nodes := &withKeys{sizes: map[string]uint64{"db-a": 1, "web-" + c.webOn: c.webSize}}
		plan, err := makePlan(t.Context(), swarm.Store.Read(), means{nodes: nodes}, c.request)
		if err != nil || len(plan.Obstacles) > 0 {
			t.Errorf("%s: got %v and %v", name, plan, err)
			continue
		}
		var moved, taken []string
		for _, m := range plan.Moves {
			moved = append(moved, m.Services...)
			for _, files := range m.ContainerFiles {
				if files.LeftBehind == "" {
					taken = append(taken, files.Service)
				}
			}
		}
		if strings.Join(moved, " ") != c.moved || strings.Join(taken, " ") != c.taken {
			t.Errorf("%s: it moves %q, with the files of %q", name, moved, taken)
		}
		if plan.LeavesFiles != (c.warning != "") || !strings.Contains(strings.Join(plan.Warnings, "\n"), c.warning) {
			t.Errorf("%s: got the warnings %q, want %q", name, plan.Warnings, c.warning)
		}
	}
}

func TestAMoveIsGivenUpRatherThanLoseFiles(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		planned uint64
		later   func(*backuptest.Swarm, *withKeys)
		copied  bool
		failure string
	}{
		"nothing changes":      {1, func(*backuptest.Swarm, *withKeys) {}, true, ""},
		"they appear":          {0, func(_ *backuptest.Swarm, n *withKeys) { n.sizes["web-c"] = 1 }, true, ""},
		"it deletes them":      {1, func(_ *backuptest.Swarm, n *withKeys) { n.sizes["web-c"] = 0 }, false, ""},
		"the loss is accepted": {1 << 30, func(*backuptest.Swarm, *withKeys) {}, false, ""},
		"they grow":            {1, func(_ *backuptest.Swarm, n *withKeys) { n.sizes["web-c"] = 1 << 30 }, false, "they exceed"},
		"it is stopped":        {1, func(s *backuptest.Swarm, _ *withKeys) { stopWeb(s) }, true, ""},
		"its node fails":       {1, func(s *backuptest.Swarm, _ *withKeys) { s.Lose("c") }, false, "node c is down"},
		"it is pruned":         {1, func(_ *backuptest.Swarm, n *withKeys) { delete(n.sizes, "web-c") }, false, "was removed"},
		"the read fails":       {1, func(_ *backuptest.Swarm, n *withKeys) { n.failure = errors.New("I/O error") }, true, "not copied: I/O error"},
	} {
		swarm, nodes := newProject(t, "c"), &withKeys{sizes: map[string]uint64{"web-c": c.planned}}
		plan, err := makePlan(t.Context(), swarm.Store.Read(), means{nodes: nodes}, &skep.PlanVolumeMovesRequest{Stack: "shop", To: "b"})
		if err != nil || len(plan.Moves) != 1 {
			t.Fatalf("%s: got %v and %v", name, plan, err)
		}
		m := plan.Moves[0]
		m.Phase = skep.VolumeMove_VERIFYING
		c.later(swarm, nodes)
		_, err = (&Mover{Nodes: nodes}).perform(t.Context(), swarm.Store.Read(), m)
		if (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) {
			t.Errorf("%s: got %v, want %q", name, err, c.failure)
		}
		if slices.Contains(nodes.copied, "web-c from c to b") != c.copied {
			t.Errorf("%s: it has copied %q", name, nodes.copied)
		}
	}
}

func TestASecondMoveTakesTheFilesOfAServiceThatHasNotStarted(t *testing.T) {
	t.Parallel()
	swarm := newProject(t, "a")
	at := func(node string) *skep.MoveEndpoint { return &skep.MoveEndpoint{NodeId: node} }
	swarm.Do(func(tx *store.Tx) error {
		files := []*skep.ContainerFiles{{Service: "web", Slot: 1, TaskId: "web-a"}}
		return collection.VolumeMoves().Put(tx, &skep.VolumeMove{Id: "first", From: at("a"), To: at("b"), Moved: true, ContainerFiles: files})
	})
	s := swarm.Store.Read()
	web, _ := s.Services.Get("web")
	holder, _ := s.Tasks.Get("web-a")
	for to, want := range map[string]bool{"c": true, "a": false} {
		if got := takesReplica(s, &skep.VolumeMove{From: at("b"), To: at(to)}, web, holder); got != want {
			t.Errorf("a move to %s copies them: %t, want %t", to, got, want)
		}
	}
}

func TestAMoveSucceedsOnlyWithTheFiles(t *testing.T) {
	t.Parallel()
	m := &skep.VolumeMove{ContainerFiles: []*skep.ContainerFiles{{Service: "web", Slot: 1, TaskId: "web-a", From: &skep.MoveEndpoint{Hostname: "a"}}}}
	for files, want := range map[state.FilesState]transfer.Wait{
		state.FilesReceived:   {},
		state.FilesAwaited:    {Text: "web.1 has not got the files"},
		state.FilesLeftBehind: {Text: "has started without the files outside its volumes (full): if it needs one of them, copy it", Failing: true},
	} {
		swarm := newProject(t, "a")
		swarm.Do(func(tx *store.Tx) error {
			heir, _ := tx.Tasks.Get("web-a")
			heir = proto.CloneOf(heir)
			heir.Id, heir.NodeId, heir.Meta = "web-b", "b", nil
			if files == state.FilesAwaited {
				heir.Status.State = api.TaskState_READY
			}
			state.SetKeptFiles(heir, state.KeptFiles{State: files, Reason: "full"})
			return tx.Create(heir)
		})
		got := undelivered(swarm.Store.Read(), m)
		if got.Failing != want.Failing || (got.Text == "") != (want.Text == "") || !strings.Contains(got.Text, want.Text) {
			t.Errorf("%s: got %+v, want %+v", files, got, want)
		}
	}
}
