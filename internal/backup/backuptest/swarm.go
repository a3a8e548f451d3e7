package backuptest

import (
	"errors"
	"path"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
)

// Swarm has the paired machines a, b and c, of which a is the manager, and the engine plain without swarmd.
type Swarm struct {
	Store *store.Store
	tb    testing.TB
}

// New returns a swarm with some services, which semicolons separate. See [Swarm.Deploy].
func New(tb testing.TB, services string) *Swarm {
	s := &Swarm{Store: store.NewLocal(store.Config{}), tb: tb}
	node := func(id, hostname string) *api.Node {
		return &api.Node{
			Id: id, Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY},
			Description: &api.NodeDescription{Hostname: hostname, Engine: &api.EngineDescription{}},
		}
	}
	s.Do(func(tx *store.Tx) error {
		cluster := &api.Cluster{Id: "swarm", Spec: &api.ClusterSpec{Annotations: &api.Annotations{Name: "default"}}}
		err := errors.Join(tx.Create(cluster), tx.Create(node("plain", "plain")))
		for _, name := range []string{"a", "b", "c"} {
			swarmd := pair.WithRecord(node(name+"d", name), pair.Record{Engine: name})
			swarmd.Description.Engine.Plugins = []*api.PluginDescription{{Type: "Runtime", Name: "process"}}
			if name == "a" {
				swarmd.Role = api.NodeRole_MANAGER
			}
			err = errors.Join(err, tx.Create(swarmd), tx.Create(pair.WithRecord(node(name, name), pair.Record{Swarmd: swarmd.Id})))
		}
		return err
	})
	for service := range strings.SplitSeq(services, ";") {
		s.Deploy(service)
	}
	return s
}

// Do runs a transaction.
func (s *Swarm) Do(f func(*store.Tx) error) {
	s.tb.Helper()
	if _, err := s.Store.Propose(f); err != nil {
		s.tb.Fatal(err)
	}
}

// Deploy adds a service with its running tasks and their claims, as in "db a,b data /srv/conf:ro skep.backup=live".
// The second word lists the nodes of its replicas, or is "global" or "job". A word with "==" is a constraint. The
// volume data on node a has the ID data@a.
func (s *Swarm) Deploy(text string) {
	s.tb.Helper()
	words := strings.Fields(text)
	name, nodes := words[0], strings.Split(words[1], ",")
	labels, container := map[string]string{state.LocalDataLabel: "hold"}, &api.ContainerSpec{}
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: labels},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}, Placement: &api.Placement{}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: uint64(len(nodes))}},
	}
	switch words[1] {
	case "global":
		spec.Mode, nodes = &api.ServiceSpec_Global{Global: &api.GlobalService{}}, nil
	case "job":
		spec.Mode, nodes = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}}, nil
	}
	for _, word := range words[2:] {
		source, readonly := strings.CutSuffix(word, ":ro")
		switch key, value, isLabel := strings.Cut(word, "="); {
		case strings.Contains(word, "=="):
			spec.Task.Placement.Constraints = append(spec.Task.Placement.Constraints, word)
		case isLabel:
			labels[key] = value
		case path.IsAbs(source):
			container.Mounts = append(container.Mounts, &api.Mount{Type: api.Mount_BIND, Source: source, Readonly: readonly})
		default:
			container.Mounts = append(container.Mounts, &api.Mount{Type: api.Mount_VOLUME, Source: source, Readonly: readonly})
		}
	}
	s.Do(func(tx *store.Tx) error {
		err := tx.Create(&api.Service{Id: name, Spec: spec})
		for i, node := range nodes {
			t := &api.Task{
				Id: name + "-" + node, ServiceId: name, Slot: uint64(i + 1), NodeId: node, Spec: spec.Task,
				DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_RUNNING},
			}
			err = errors.Join(err, tx.Create(t), claim(tx, t))
		}
		return err
	})
}

func claim(tx *store.Tx, t *api.Task) (err error) {
	for _, m := range t.Spec.GetContainer().Mounts {
		c := &skep.VolumeClaim{Source: m.Source, Volume: m.Source, Service: t.ServiceId, Slot: t.Slot, NodeId: t.NodeId, Hostname: t.NodeId}
		if m.Type == api.Mount_VOLUME {
			c.Seen, c.VolumeId = true, m.Source+"@"+t.NodeId
		} else if m.Readonly {
			continue
		}
		err = errors.Join(err, collection.VolumeClaims().Put(tx, c))
	}
	return err
}

// EditClaims stores each claim after edit.
func (s *Swarm) EditClaims(edit func(*skep.VolumeClaim)) {
	s.tb.Helper()
	for _, c := range collection.VolumeClaims().All(s.Store.Read()) {
		edit(c)
		s.Do(func(tx *store.Tx) error { return collection.VolumeClaims().Put(tx, c) })
	}
}

// FailOver has the slots on one node start on another one, with new volumes.
func (s *Swarm) FailOver(from, to string) {
	s.tb.Helper()
	for _, c := range collection.VolumeClaims().All(s.Store.Read()) {
		if c.NodeId != from || c.State == skep.VolumeClaim_LEFT_BEHIND {
			continue
		}
		left := proto.CloneOf(c)
		left.State, c.NodeId, c.Hostname, c.VolumeId = skep.VolumeClaim_LEFT_BEHIND, to, to, c.Volume+"@"+to
		s.Do(func(tx *store.Tx) error {
			return errors.Join(collection.VolumeClaims().Put(tx, c), collection.VolumeClaims().Put(tx, left))
		})
	}
}

// EditNode changes a node.
func (s *Swarm) EditNode(id string, edit func(*api.Node)) {
	s.tb.Helper()
	s.Do(func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		n = proto.CloneOf(n)
		edit(n)
		return tx.Update(n)
	})
}

// SetMemory sets the memory of a node, in GiB.
func (s *Swarm) SetMemory(id string, gib int64) {
	s.tb.Helper()
	s.EditNode(id, func(n *api.Node) { n.Description.Resources = &api.Resources{MemoryBytes: gib << 30} })
}

// Reserve has every service and task reserve some memory, in GiB.
func (s *Swarm) Reserve(gib int64) {
	s.tb.Helper()
	reserved, before := &api.ResourceRequirements{Reservations: &api.Resources{MemoryBytes: gib << 30}}, s.Store.Read()
	for svc := range before.Services.All() {
		svc = proto.CloneOf(svc)
		svc.Spec.Task.Resources = reserved
		s.Do(func(tx *store.Tx) error { return tx.Update(svc) })
	}
	for t := range before.Tasks.All() {
		t = proto.CloneOf(t)
		t.Spec.Resources = reserved
		s.Do(func(tx *store.Tx) error { return tx.Update(t) })
	}
}

// Lose marks both nodes of some machines as down.
func (s *Swarm) Lose(machines ...string) {
	s.tb.Helper()
	for _, name := range machines {
		for _, id := range []string{name, name + "d"} {
			s.EditNode(id, func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		}
	}
}
