package apply

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/sites/site"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// resolver replaces the names in a task spec with IDs.
type resolver struct {
	*Deployment
	snapshot *store.Snapshot
	inUse    map[string]bool // IDs of the secrets and configs in the service's current spec
	missing  []error
}

// resolve sets the IDs of the networks, secrets and configs in task. current may be nil.
func (d *Deployment) resolve(s *store.Snapshot, task, current *api.TaskSpec) error {
	r := resolver{Deployment: d, snapshot: s, inUse: maps.Collect(lookup.FileIDs(current))}
	for _, a := range task.GetNetworks() {
		a.Target = r.network(a.Target)
	}
	if err := lookup.BindFiles(task, r.file); err != nil {
		return err
	}
	return errors.Join(r.missing...)
}

func (r *resolver) notFound(kind store.Kind, name string) {
	reason := "it is declared as external, but was not found"
	if r.Options.Rollback {
		reason = "it no longer exists, and the revision does not hold it"
	}
	err := model.Errorf(model.Invalid, "%s; create it with 'swarmctl %s create' first", reason, kind)
	if kind == store.KindNetwork && name == site.ProxyNetwork {
		err = model.Errorf(model.Invalid, "it was not found; start a proxy with 'swarmctl proxy init', "+
			"or create the network for your own proxy with 'swarmctl network create %s'", name)
	}
	r.missing = append(r.missing, lookup.ErrorOf(kind, name, err))
}

func (r *resolver) network(name string) string {
	n, ok := r.snapshot.Networks.Named(name)
	if !ok {
		n, ok = r.snapshot.Networks.Get(name)
	}
	if !ok {
		if err := onlyABridge(r.snapshot, name); err != nil {
			r.missing = append(r.missing, lookup.ErrorOf(store.KindNetwork, name, err))
		} else {
			r.notFound(store.KindNetwork, name)
		}
	}
	return n.GetId()
}

// file returns the ID and name of the version to use. Several can have the requested content after
// docker stack deploy recreated a collected first version; the service then keeps the one it has.
func (r *resolver) file(kind store.Kind, name string) (id, version string) {
	matching := r.matching[lookup.Key{Kind: kind, Name: name}]
	for i, v := range matching {
		if r.inUse[v.ID] || i == len(matching)-1 {
			return v.ID, v.Name()
		}
	}
	external, ok := lookup.FileNamed(r.snapshot, lookup.Key{Kind: kind, Name: name})
	if !ok {
		r.notFound(kind, name)
	}
	return external.ID, name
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
	return model.Errorf(model.Invalid, "it is a bridge network on %s, which only a Compose project can join; an admin must deploy "+
		"that with a current swarmctl; to change to an overlay, see %s", strings.Join(nodes, " and "), localNetworksGuide)
}
