package apply

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/mounts"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// noteHostCosts says what a service gives up for its first host settings or local network, as far as that matters in
// this swarm. nodes names those that can run it. The client warns of a start-first in the files.
func (d *Deployment) noteHostCosts(s *store.Snapshot, spec *api.ServiceSpec, nodes []string, change *skep.StackChange) {
	h := state.HostSettingsOf(spec.Task)
	var costs []string
	if lookup.HasSeveralMachines(s) {
		where := "runs only on " + strings.Join(nodes, " and ")
		if len(spec.GetEndpoint().GetPorts()) > 0 {
			where += ", with its ports open only there"
		}
		costs = append(costs, where)
	}
	hasOverlayAddress := len(h.Networks) == 0 && h.NetworkOf == "" && !mounts.OnHostNetwork(s, &api.Service{Spec: spec})
	if hasOverlayAddress {
		costs = append(costs, "gets a new address whenever it restarts")
	}
	if len(costs) > 0 {
		remark.AddNotes(change, remark.HostSettings, "it "+h.Cause()+", so it "+strings.Join(costs, ", and "))
	}
	if users := deployUsers(s, d.Options.Name); len(users) > 0 {
		remark.AddWarnings(change, remark.HostSettings, "it "+h.Cause()+", so only an admin can change it, and not "+strings.Join(users, " or "))
	}
}

// deployUsers names the users with the deploy role for a stack.
func deployUsers(s *store.Snapshot, stack string) (names []string) {
	for _, u := range collection.Users().All(s) {
		if u.GetRights().GetRole() == skep.Rights_DEPLOY && slices.Contains(u.Rights.Stacks, stack) {
			names = append(names, u.Name)
		}
	}
	slices.Sort(names)
	return names
}
