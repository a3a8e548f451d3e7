package stack

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// resolver replaces the names in a task spec with IDs.
type resolver struct {
	*deployment
	snapshot *store.Snapshot
	inUse    map[string]bool // IDs of the secrets and configs in the service's current spec
	missing  []error
}

// resolve sets the IDs of the networks, secrets and configs in task. current may be nil.
func (d *deployment) resolve(s *store.Snapshot, task, current *api.TaskSpec) error {
	r := resolver{deployment: d, snapshot: s, inUse: maps.Collect(fileIDs(current))}
	for _, a := range task.GetNetworks() {
		a.Target = r.network(a.Target)
	}
	if err := bindFiles(task, r.file); err != nil {
		return err
	}
	return errors.Join(r.missing...)
}

func (r *resolver) notFound(kind store.Kind, name string) {
	reason := "it is declared as external, but was not found"
	if r.options.Rollback {
		reason = "it no longer exists, and the revision does not hold it"
	}
	err := model.Errorf(model.Invalid, "%s; create it with 'swarmctl %s create' first", reason, kind)
	r.missing = append(r.missing, errorOf(kind, name, err))
}

func (r *resolver) network(name string) string {
	n, ok := r.snapshot.Networks.Named(name)
	if !ok {
		n, ok = r.snapshot.Networks.Get(name)
	}
	if !ok {
		if err := onlyABridge(r.snapshot, name); err != nil {
			r.missing = append(r.missing, errorOf(store.KindNetwork, name, err))
		} else {
			r.notFound(store.KindNetwork, name)
		}
	}
	return n.GetId()
}

// file returns the ID and name of the version to use. Several can have the requested content after
// docker stack deploy recreated a collected first version; the service then keeps the one it has.
func (r *resolver) file(kind store.Kind, name string) (id, version string) {
	matching := r.matching[objectKey{kind, name}]
	for i, v := range matching {
		if r.inUse[v.id] || i == len(matching)-1 {
			return v.id, v.name()
		}
	}
	external, ok := fileNamed(r.snapshot, objectKey{kind, name})
	if !ok {
		r.notFound(kind, name)
	}
	return external.id, name
}

// onlyABridge returns an error if a node reports a bridge network with a name that the swarm lacks.
func onlyABridge(s *store.Snapshot, name string) error {
	var nodes []string
	reports := claims.NewIndex(s)
	for n := range s.Nodes.All() {
		if slices.Contains(reports.Inventory(n.GetId()).GetReport().GetBridgeNetworks(), name) {
			nodes = append(nodes, state.NodeName(n))
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	return model.Errorf(model.Invalid, "it is a bridge network on %s, and a service needs an overlay; to replace it, "+
		"disconnect its containers there with 'docker network disconnect %s CONTAINER', run 'docker network rm %[2]s' and "+
		"'swarmctl network create --attachable %[2]s', and connect them again", strings.Join(nodes, " and "), escape.Argument(name))
}
