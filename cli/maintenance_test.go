package cli

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/cli/command"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// runOn stores a service whose replicas all run on one node.
func (s *swarm) runOn(node, name string, replicas uint64, mounts ...*api.Mount) {
	task := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "image", Mounts: mounts}}}
	s.write(func(tx *store.Tx) error {
		for slot := range replicas {
			if err := tx.Create(&api.Task{Id: fmt.Sprint(name, slot+1), ServiceId: name, Slot: slot + 1, NodeId: node, Spec: task,
				DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_RUNNING}}); err != nil {
				return err
			}
		}
		return tx.Create(&api.Service{Id: name, Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: name}, Task: task,
			Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: replicas}}}})
	})
}

func (s *swarm) taskNow(id string) *api.Task {
	t, _ := s.store.Read().Tasks.Get(id)
	return t
}

func TestRebalanceSkipsLocalData(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 1)
		s.runOn("m1", "cache", 2, &api.Mount{Type: api.Mount_BIND, Target: "/cache"})
		s.runOn("m1", "db", 2, &api.Mount{Type: api.Mount_VOLUME, Target: "/data"})
		s.runOn("m1", "web", 2, &api.Mount{Type: api.Mount_BIND, Target: "/etc/web", Readonly: true})
		before := s.store.Read()
		r := s.ctl("cluster", "rebalance", "--plan")
		r.expect(t, command.ExitOK, "web.2  host-m1  host-w1", "cache: it has a writable bind mount at /cache", "db: it has a local volume at /data")
		if strings.Count(r.out, "\n") != 2 {
			t.Errorf("want one move, got:\n%s", r.out)
		}
		s.ctl("cluster", "rebalance", "--plan", "--include-local-data").expect(t, command.ExitOK, "cache.2", "db.2", "web.2")
		if s.store.Read() != before {
			t.Error("a plan wrote to the store")
		}

		s.after(time.Second, func() {
			s.write(func(tx *store.Tx) error {
				return tx.Update(model.WithoutMove(s.taskNow("web2"), "the deadline passed"))
			})
		})
		s.ctl("cluster", "rebalance", "--apply").expect(t, command.ExitFailed, "web.2 stays on host-m1: the deadline passed")
	})
}

func TestForcedDrainMarksEveryTaskOfAPair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 2)
		s.editNode("w1", func(n *api.Node) { n.Spec = pair.WithRecord(n, pair.Record{Swarmd: "w2"}).Spec })
		s.editNode("w2", func(n *api.Node) { n.Spec = pair.WithRecord(n, pair.Record{Engine: "w1"}).Spec })
		s.runOn("w1", "web", 200) // more than one transaction holds
		s.runOn("w2", "job", 1)
		s.ctl("node", "drain", "--force", "w1").expect(t, command.ExitOK)
		for task := range s.store.Read().Tasks.All() {
			if move, ok := model.MoveOf(task); !ok || !move.Deadline.IsZero() || s.nodeNow(task.NodeId).Spec.Availability != api.NodeSpec_DRAIN {
				t.Fatalf("task %s was not forced off its node", task.Id)
			}
		}
		s.after(time.Second, func() { s.ctl("node", "activate", "w1") })
		s.ctl("node", "drain", "--wait", "w1").expect(t, command.ExitError, "0/201 tasks done", "is not draining")
	})
}

func TestDrainProgressNamesReplicaBeforeGlobalTask(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 2)
		s.runOn("w1", "agent", 1)
		s.runOn("w1", "web", 1)
		s.write(func(tx *store.Tx) error {
			agent, _ := tx.Services.Get("agent")
			agent = proto.CloneOf(agent)
			agent.Spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}}
			return tx.Update(agent)
		})
		s.ctl("node", "drain", "--wait", "--timeout", "1s", "w1").expect(t, command.ExitTimeout, "0/2 tasks done; web.1 is waiting")
		s.ctl("node", "drain", "--wait", "w2").expect(t, command.ExitOK, "no tasks left")
	})
}

func TestNodePrune(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 3, 3)
		down := func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN }
		s.editNode("m3", down)
		s.editNode("w1", down)
		<-time.After(2 * time.Hour)
		s.editNode("w2", down)
		s.ctl("node", "prune", "--down-for", "1h", "--dry-run").expect(t, command.ExitOK, "host-w1")
		s.ctl("node", "prune", "--down-for", "1h").expect(t, command.ExitOK, "host-w1", "2 hours ago", "skipped node host-m3: it is a manager")
		if s.nodeNow("w1") != nil || s.store.Read().Nodes.Len() != 5 {
			t.Error("w1 is not the only node that was removed")
		}
	})
}

func TestMaintenanceRejectsBadInput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 1)
		before := s.store.Read()
		for commandLine, want := range map[string]string{
			"node prune":                          "--down-for is required",
			"node prune --down-for 0s":            "must be a positive duration",
			"node drain w1 --deadline -1s":        "must be a positive duration",
			"node drain w1 --deadline 1m --force": "cannot have a deadline",
			"node drain w1 --timeout 1m":          "needs --wait",
			"cluster rebalance":                   "either --plan",
			"cluster rebalance --plan --apply":    "either --plan",
		} {
			s.ctl(strings.Fields(commandLine)...).expect(t, command.ExitError, want)
		}
		if s.store.Read() != before {
			t.Error("a rejected command wrote to the store")
		}
	})
}
