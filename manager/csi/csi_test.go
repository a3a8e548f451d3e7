package csi

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"skep/api"
	"skep/model"
	"skep/plugin"
	"skep/store"
	"skep/store/loop"
)

// The cases are in testdata/publish.txt.
func TestDecisions(t *testing.T) {
	t.Parallel()
	datadriven.RunTest(t, "testdata/publish.txt", func(t *testing.T, d *datadriven.TestData) string {
		s := newSwarm(t, t.TempDir())
		for line := range strings.Lines(d.Input) {
			s.draw(strings.Fields(line))
		}
		s.settle()
		var out strings.Builder
		for v := range s.store.Read().Volumes.All() {
			for _, p := range v.GetPublishStatus() {
				fmt.Fprintf(&out, "%s on %s: %s\n", v.GetId(), p.GetNodeId(), p.GetState())
			}
			for _, step := range due(v) {
				fmt.Fprintf(&out, "next driver call: %s\n", strings.TrimSpace(map[operation]string{create: "create", attach: "attach to ", detach: "detach from ", remove: "delete"}[step.op]+step.node))
			}
		}
		return out.String()
	})
}

// swarm is a store with the CSI loop.
type swarm struct {
	*testing.T
	store  *store.Store
	runner *loop.Runner
}

func newSwarm(t *testing.T, drivers string) *swarm {
	s := &swarm{T: t, store: store.NewLocal(store.Config{Freeze: true})}
	s.runner = loop.NewRunner(loop.Config{Store: s.store, Loops: []loop.Any{Loop(plugin.Dir(drivers))}, Rand: rand.New(rand.NewPCG(1, 1))})
	t.Cleanup(s.runner.Close)
	return s
}

func (s *swarm) write(f func(*store.Tx) error) {
	s.Helper()
	if err := s.store.Update(s.Context(), f); err != nil {
		s.Fatal(err)
	}
}

func (s *swarm) put(objects ...store.Object) {
	s.Helper()
	s.write(func(tx *store.Tx) error {
		for _, o := range objects {
			if err := tx.Create(o); err != nil {
				return err
			}
		}
		return nil
	})
}

// settle steps until nothing is left to plan, and returns the effects.
func (s *swarm) settle() []loop.Effect {
	s.Helper()
	var effects []loop.Effect
	for {
		_, busy, err := s.runner.Step(time.Now())
		if err != nil {
			s.Fatal(err)
		}
		effects = append(effects, s.runner.Effects()...)
		if !busy {
			return effects
		}
	}
}

// runEffects settles and runs effects until none remain, and returns their errors.
func (s *swarm) runEffects() (errs []error) {
	s.Helper()
	for {
		effects := s.settle()
		if len(effects) == 0 {
			return errs
		}
		failed := false
		for _, e := range effects {
			if err := e.Do(s.Context(), s.store); err != nil {
				errs, failed = append(errs, err), true
			}
		}
		if failed {
			return errs
		}
	}
}

func (s *swarm) volume(id string) *api.Volume {
	v, _ := s.store.Read().Volumes.Get(id)
	return v
}

// draw applies "node NAME [down] [driver]", "task NODE STATE" and "volume [shared] [new] [removed]
// [NODE=STATE]…". All tasks use the same volume.
func (s *swarm) draw(words []string) {
	switch words[0] {
	case "node":
		s.put(node(words[1], words[2:]...))
	case "task":
		s.put(task("t"+words[1], words[1], "data", api.TaskState(api.TaskState_value[words[2]])))
	case "volume":
		v := volume("data", "dir")
		v.VolumeInfo = &api.VolumeInfo{VolumeId: "data"}
		for _, w := range words[1:] {
			node, state, _ := strings.Cut(w, "=")
			switch w {
			case "shared":
				v.Spec.AccessMode = &api.VolumeAccessMode{Scope: api.VolumeAccessMode_MULTI_NODE, Sharing: api.VolumeAccessMode_ALL}
			case "new":
				v.VolumeInfo = nil
			case "removed":
				v.PendingDelete = true
			default:
				v.PublishStatus = append(v.PublishStatus, &api.VolumePublishStatus{
					NodeId: node, State: api.VolumePublishStatus_State(api.VolumePublishStatus_State_value[state])})
			}
		}
		s.put(v)
	default:
		s.Fatalf("%q cannot be read", words)
	}
}

func volume(name, driver string) *api.Volume {
	return &api.Volume{Id: name, Spec: &api.VolumeSpec{
		Annotations: &api.Annotations{Name: name}, Driver: &api.Driver{Name: driver}, AccessMode: &api.VolumeAccessMode{}}}
}

// node returns a node that is ready unless "down" is given. Other words name its drivers.
func node(id string, words ...string) *api.Node {
	n := &api.Node{Id: id, Status: &api.NodeStatus{State: api.NodeStatus_READY}, Description: &api.NodeDescription{}}
	for _, w := range words {
		if w == "down" {
			n.Status.State = api.NodeStatus_DOWN
		} else {
			n.Description.CsiInfo = append(n.Description.CsiInfo, &api.NodeCSIInfo{PluginName: w, NodeId: "machine " + id})
		}
	}
	return n
}

func task(id, node, volume string, state api.TaskState) *api.Task {
	return &api.Task{Id: id, NodeId: node, Status: &api.TaskStatus{State: state}, Volumes: []*api.VolumeAttachment{{Id: volume}}}
}

// change writes a changed copy of a task or node.
func change[T store.Object](s *swarm, id string, f func(T)) {
	s.Helper()
	s.write(func(tx *store.Tx) error {
		o, _ := store.Get[T](tx.Snapshot, id)
		o = model.Shallow(o)
		f(o)
		return tx.Update(o)
	})
}
