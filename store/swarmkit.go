package store

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// Import converts a SwarmKit snapshot and takes ownership of its objects.
func Import(from *api.StoreSnapshot) (*Snapshot, error) {
	s := empty().begin()
	for _, o := range slices.Concat(
		asObjects(from.GetNodes()), asObjects(from.GetServices()), asObjects(from.GetTasks()), asObjects(from.GetNetworks()),
		asObjects(from.GetClusters()), asObjects(from.GetSecrets()), asObjects(from.GetConfigs()), asObjects(from.GetVolumes()),
		asObjects(from.GetExtensions()), asObjects(from.GetResources()),
	) {
		kind, err := writable(o)
		if err != nil {
			return nil, err
		}
		if s.table(kind).get(o.GetId()) != nil {
			return nil, fmt.Errorf("import %s %s: duplicate ID", kind, o.GetId())
		}
		s.replace(kind, nil, o)
		s.version = max(s.version, o.GetMeta().GetVersion().GetIndex())
	}
	s.seal()
	return s, nil
}

func asObjects[T Object](list []T) []Object {
	objects := make([]Object, len(list))
	for i, o := range list {
		objects[i] = o
	}
	return objects
}

// Export returns the state as a SwarmKit snapshot. Its objects must not be modified.
func (s *Snapshot) Export() *api.StoreSnapshot {
	return &api.StoreSnapshot{
		Nodes: slices.Collect(s.Nodes.All()), Services: slices.Collect(s.Services.All()),
		Tasks: slices.Collect(s.Tasks.All()), Networks: slices.Collect(s.Networks.All()),
		Clusters: slices.Collect(s.Clusters.All()), Secrets: slices.Collect(s.Secrets.All()),
		Configs: slices.Collect(s.Configs.All()), Volumes: slices.Collect(s.Volumes.All()),
		Extensions: slices.Collect(s.Extensions.All()), Resources: slices.Collect(s.Resources.All()),
	}
}

// Objects returns the objects of all kinds.
func (s *Snapshot) Objects() []Object {
	var objects []Object
	for _, t := range s.tables() {
		objects = slices.AppendSeq(objects, t.all())
	}
	return objects
}

// Rewrite writes the stored object with o's kind and ID again, if there is one, changing
// only its version. Afterwards all replicas hold identical copies, even those that got
// theirs from a Docker manager, which re-encodes objects in its snapshots.
func (tx *Tx) Rewrite(o Object) {
	kind := KindOf(o)
	old := tx.table(kind).get(o.GetId())
	if old == nil {
		return
	}
	next := proto.CloneOf(old)
	setMeta(next, &api.Meta{Version: &tx.stamps.version, CreatedAt: old.GetMeta().GetCreatedAt(), UpdatedAt: old.GetMeta().GetUpdatedAt()})
	tx.write(kind, old, next)
}
