package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// An orphan is a deployed service that the stack's files no longer declare. If the user has renamed a service, the orphan
// still has the data and the ports that the service needs under its new name.

// orphans returns the orphans that the deployment leaves in place.
func (d *dryDeployment) orphans() []*api.Service {
	if d.Options.Prune || d.Options.Rollback {
		return nil
	}
	return slices.DeleteFunc(d.Undeclared(), func(v *api.Service) bool {
		return slices.Contains(d.Options.InactiveServices, store.NameOf(v))
	})
}

// howToRemoveOrphans names the flag, and all services that it would remove.
func (d *dryDeployment) howToRemoveOrphans(spec *api.ServiceSpec) string {
	var names []string
	for _, v := range d.orphans() {
		names = append(names, store.NameOf(v))
	}
	how := "add --prune"
	if state.IsProject(spec) {
		how = "run 'swarmctl up' with --remove-orphans"
	}
	return fmt.Sprintf("if the service was renamed, %s, which removes %s", how, strings.Join(names, ", "))
}

// writersBesideOrphans returns a loss for each volume or folder to which svc would begin to write with the same program
// and path as an orphan. For example, the user renames "db" to "postgres", and two databases would run on one volume. An
// orphan that is stopped or has failed counts too, because a start or a restart of the stack would run it.
func (d *dryDeployment) writersBesideOrphans(declared *skep.StackService, old, svc *api.Service) []loss {
	if model.Job(declared.Spec) || declared.AwaitedToComplete || isScaledToZero(declared.Spec) {
		return nil
	}
	if isScaledToZero(old.GetSpec()) {
		old = nil // it has not written so far
	}
	var losses []loss
	for _, m := range writtenData(svc) {
		for _, orphan := range d.orphans() {
			staysDown := model.Job(orphan.Spec) || isScaledToZero(orphan.Spec) || lookup.HasCompleted(d.sim.Before, orphan)
			if staysDown || !d.writeAlike(svc, orphan, m) || d.writeAlike(old, orphan, m) {
				continue
			}
			runs := "would run again when the stack is started or restarted"
			if slices.ContainsFunc(slices.Collect(d.sim.Before.TasksOf(orphan.Id)), lookup.Live) {
				runs = "still runs"
			}
			losses = append(losses, loss{name: d.Options.Name + ":" + m.Source, text: fmt.Sprintf(
				"it would write to %.200s with the same image and path as service %s, which is no longer in the files but %s, "+
					"and two writers can destroy the data; %s", claims.DataName(m.Source), store.NameOf(orphan), runs, d.howToRemoveOrphans(svc.Spec))})
			break
		}
	}
	return losses
}

// checkPortsOfOrphans rejects a new port that a service cannot get while an orphan has it.
func (d *dryDeployment) checkPortsOfOrphans(declared *skep.StackService) error {
	spec := declared.Spec
	wanted := bindingsOf(spec)
	if len(wanted) == 0 {
		return nil
	}
	old, _ := d.sim.Before.Services.Named(spec.Annotations.Name)
	had := bindingsOf(old.GetSpec())
	wanted = slices.DeleteFunc(wanted, func(b binding) bool { return slices.Contains(had, b) })
	for _, orphan := range d.orphans() {
		for _, held := range bindingsOf(orphan.Spec) {
			if slices.ContainsFunc(wanted, func(b binding) bool { return d.isPortBlocked(declared, b, serviceBinding{held, orphan}) }) {
				return model.Errorf(model.Invalid, "port %s is already in use by service %s, which is no longer in the files; %s",
					held.portNumber, store.NameOf(orphan), d.howToRemoveOrphans(spec))
			}
		}
	}
	return nil
}

// isPortBlocked reports whether another service's port prevents the declared service from opening b. A port of the routing
// mesh conflicts on every node. A project's host port is blocked if all possible nodes have the other port. If the Compose
// files set no mode, one such node is enough, because clients would keep connecting to that node.
func (d *dryDeployment) isPortBlocked(declared *skep.StackService, b binding, held serviceBinding) bool {
	spec := declared.Spec
	if !b.isTakenBy(held.heldBy("")) {
		return false
	}
	if b.inEndpoint && held.inEndpoint && (b.onMesh || held.onMesh) {
		return true // the swarm reserves the port on every node
	}
	if !state.IsProject(spec) || isScaledToZero(spec) {
		return false
	}
	nodes := apply.NodesFor(d.sim.Before, spec)
	isTaken := func(n *api.Node) bool { return held.isOpenOn(d.sim.Before, n.GetId()) }
	if hasNoMode(declared, b) { // on another machine, it would get none of the visitors
		return slices.ContainsFunc(nodes, isTaken)
	}
	hasFreeNode := slices.ContainsFunc(nodes, func(n *api.Node) bool { return !isTaken(n) })
	return len(nodes) > 0 && !hasFreeNode
}

// hasNoMode reports whether the files leave the mode of b to Skep.
func hasNoMode(declared *skep.StackService, b binding) bool {
	entry := state.PortEntryText(b.number, b.target, b.protocol)
	return b.inEndpoint && slices.Contains(declared.GetPortModes().GetUnset(), entry)
}
