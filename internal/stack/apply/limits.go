package apply

import (
	"context"
	"slices"
	"strings"
	"sync"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/access/rights"
	"skep/internal/project/hostsettings"
	"skep/internal/project/placement"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file decides which of its [state.Limits] a service gets. A limit never moves a service, and never refuses one that
// is deployed without it: the service then goes on without that limit, with a warning.

// leftOutLimit is a limit of the files that a service does not get.
type leftOutLimit struct{ key, reason string }

// AddLimits stores the limits of the files in the specs, as far as the swarm's release and the caller's rights allow.
// The leader does that when it receives a stack, before it asks the nodes what they have.
func (r *Request) AddLimits(ctx context.Context, s *store.Snapshot) error {
	awaitsUpgrade := s.Nodes.Len() > 0 && featuregate.RecordedRelease(s) < state.LimitsRelease
	for _, service := range r.Services {
		name, c := service.Spec.Annotations.Name, service.Spec.GetTask().GetContainer()
		if c == nil {
			continue
		}
		old, _ := s.Services.Named(name)
		if service.Limits == "" {
			r.keepUnsentKeys(service, old)
			continue
		}
		limits, err := state.ParseLimits(service.Limits)
		if err != nil {
			return lookup.ErrorOf(store.KindService, name, model.Errorf(model.Invalid, "this manager cannot read its limits, so upgrade it: %w", err))
		}
		service.Limits = ""
		state.SetLimits(c, limits)

		deployed := state.LimitsOf(old.GetSpec().GetTask())
		isRestricted := rights.From(ctx).Restricted() && old != nil // the guard decides about a new service
		for _, key := range limits.Keys() {
			if deployed.Has(key) {
				continue
			}
			switch {
			case awaitsUpgrade:
				r.leaveOutLimit(service, key, "not every manager runs this release; run 'swarmctl cluster upgrade', or finish the takeover if one is running")
			case isRestricted && state.HasPrivilegedSettings(old.Spec.Task):
				r.leaveOutLimit(service, key, "only an admin can change a service with host settings; deploy it once as an admin")
			case isRestricted && slices.Contains(limits.RaisedWeights(), key):
				r.leaveOutLimit(service, key, "only an admin can raise a weight above the default; deploy it once as an admin")
			}
		}
	}
	return nil
}

// keepUnsentKeys gives a project's service its deployed limits and container options, because the swarmctl of 0.13.0 drops
// those keys from the files. old is nil for a new service.
func (r *Request) keepUnsentKeys(service *skep.StackService, old *api.Service) {
	task := service.Spec.Task
	if old == nil || r.hasFinalSpecs() || !state.IsProject(service.Spec) || len(keysOutsideSpec(task)) > 0 {
		return
	}
	if limits := state.LimitsOf(old.Spec.Task); state.HasLimits(old.Spec.Task) {
		state.SetLimits(task.GetContainer(), limits)
		for _, key := range limits.Keys() {
			if limits.Fault(key, task.GetResources().GetLimits()) != "" {
				r.leaveOutLimit(service, key, "the deployed value conflicts with its other limits; deploy it with a current swarmctl")
			}
		}
	}

	deployed := state.HostSettingsOf(old.Spec.Task)
	if len(deployed.OptionKeys()) == 0 && !deployed.DeviceLimits {
		return
	}
	if !state.HasPrivilegedSettings(task) {
		service.HostSettingsComplete = false // its ports and its endpoint do not suit host settings, so the plan reports a loss
		return
	}
	settings := state.HostSettingsOf(task)
	settings.ContainerOptions, settings.DeviceLimits = deployed.ContainerOptions, deployed.DeviceLimits
	state.SetHostSettings(task.GetContainer(), settings)
}

func (r *Request) leaveOutLimit(service *skep.StackService, key, reason string) {
	limits := state.LimitsOf(service.Spec.Task)
	limits.Remove(key)
	state.SetLimits(service.Spec.Task.GetContainer(), limits)
	name := service.Spec.Annotations.Name
	r.leftOutLimits[name] = append(r.leftOutLimits[name], leftOutLimit{key: key, reason: reason})
}

// LeaveOutUnmetLimits removes the new limits that the nodes of a service cannot apply. As an engine would, it refuses a
// CPU or a device that is missing, unless the service is deployed without that limit.
func (r *Request) LeaveOutUnmetLimits(s *store.Snapshot) error {
	machines := sync.OnceValue(func() *placement.Choice { return r.chooseMachines(s) })
	for _, service := range r.Services {
		spec := service.Spec
		if !state.HasLimits(spec.GetTask()) {
			continue
		}
		old, _ := s.Services.Named(spec.Annotations.Name)
		limits, deployed := state.LimitsOf(spec.Task), state.LimitsOf(old.GetSpec().GetTask())
		had := state.NeedSetOf(state.NeedsOf(old.GetSpec().GetTask()))
		required, optional := nodesForLimits(s, old, spec, machines())
		for _, key := range limits.Keys() {
			needs := slices.DeleteFunc(limits.NeedsOfKey(key, state.HasHostSettings(spec.Task)), had.Has)
			lack, found := findLack(service, needs, required, optional)
			if !found {
				continue
			}
			if deployed.Has(key) || old == nil && lack.isHardware() {
				return lookup.ErrorOf(store.KindService, spec.Annotations.Name, model.Errorf(model.Precondition,
					"its %s cannot be applied, because %s; change or remove the key, or choose another node", key, lack))
			}
			r.leaveOutLimit(service, key, lack.String())
		}
		if !state.PreparedBySwarmd(old.GetSpec().GetTask()) && !state.HasHostSettings(spec.Task) {
			r.checkSpareNodes(service, optional)
		}
	}
	return nil
}

// checkSpareNodes handles the nodes that could run a service until now, and can apply no limits at all. A service with
// several tasks may need them, so it gets no limits. The plan names them for a single task.
func (r *Request) checkSpareNodes(service *skep.StackService, nodes []*api.Node) {
	lacks := lacksOf(service, []state.Need{state.NeedSwarmd, state.NeedLimits}, nodes)
	lacks = slices.DeleteFunc(lacks, nodeLack.isOnlyDown)
	if len(lacks) == 0 {
		return
	}
	if placement.IsSingle(service.Spec) {
		var closed []*api.Node
		for _, lack := range lacks {
			closed = append(closed, lack.node)
		}
		r.closedByLimits[service.Spec.Annotations.Name] = closed
		return
	}
	for _, key := range state.LimitsOf(service.Spec.Task).Keys() {
		r.leaveOutLimit(service, key, lacks[0].String())
	}
}

// nodesForLimits returns the nodes that must all be able to apply the limits of a service. If there are none, one of the
// optional nodes is enough. old is nil for a new service.
func nodesForLimits(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, machines *placement.Choice) (required, optional []*api.Node) {
	eligible := lookup.EligibleNodes(s, spec.Task)
	if model.IsGlobal(spec) {
		return eligible, nil
	}
	withData := dataNodes(s, spec)
	for _, n := range eligible {
		if livesOn(s, spec, n) || slices.Contains(withData, n.GetId()) {
			required = append(required, n)
		}
	}
	// A new service with host settings gets a node that meets all its needs.
	choosesByNeeds := old == nil && state.HasHostSettings(spec.Task)
	if len(required) == 0 && placement.IsSingle(spec) && !choosesByNeeds {
		if n := machines.For(spec); n != nil {
			required = append(required, n)
		}
	}
	return required, eligible
}

// nodeLack is a need that a node does not meet.
type nodeLack struct {
	node *api.Node
	need state.Need
	// answered is set if the node itself has said so.
	answered bool
}

func (l nodeLack) String() string {
	if !l.answered && l.need != state.NeedSwarmd {
		return "node " + state.NodeName(l.node) + " has not answered whether it has " + string(l.need)
	}
	return "node " + state.NodeName(l.node) + " lacks " + string(l.need)
}

// isOnlyDown reports whether the node has a swarmd, and may meet the need once it is up again.
func (l nodeLack) isOnlyDown() bool {
	isDown := l.node.GetStatus().GetState() == api.NodeStatus_DOWN
	return isDown && !l.answered && l.need != state.NeedSwarmd
}

// isHardware reports whether no upgrade would provide the need.
func (l nodeLack) isHardware() bool {
	_, isCPUs := l.need.Name(state.NeedCPUs)
	_, isDevice := l.need.Name(state.NeedBlockDevice)
	return isCPUs || isDevice
}

// lacksOf returns the first of some needs that each node does not meet.
func lacksOf(service *skep.StackService, needs []state.Need, nodes []*api.Node) (lacks []nodeLack) {
	for _, n := range nodes {
		lacking, answered := hostsettings.Lacking(service.GetMountFacts(), n, service.GetSpec().GetTask())
		if i := slices.IndexFunc(needs, state.NeedSetOf(lacking).Has); i >= 0 {
			lacks = append(lacks, nodeLack{node: n, need: needs[i], answered: answered})
		}
	}
	return lacks
}

// lacksHardware reports whether the limits of a service, which may be nil, name a CPU or a device that n does not have.
func lacksHardware(service *skep.StackService, n *api.Node) bool {
	limits := state.LimitsOf(service.GetSpec().GetTask())
	return slices.ContainsFunc(limits.Keys(), func(key string) bool {
		return slices.ContainsFunc(lacksOf(service, limits.NeedsOfKey(key, false), []*api.Node{n}), nodeLack.isHardware)
	})
}

// findLack returns why the result of nodesForLimits does not meet some needs.
func findLack(service *skep.StackService, needs []state.Need, required, optional []*api.Node) (_ nodeLack, found bool) {
	if lacks := lacksOf(service, needs, required); len(lacks) > 0 {
		return lacks[0], true
	}
	lacks := lacksOf(service, needs, optional)
	if len(required) == 0 && len(lacks) > 0 && len(lacks) == len(optional) {
		return lacks[0], true
	}
	return nodeLack{}, false
}

// reviewLimits warns of the limits that a service does not get, and names the keys for which a deployed one restarts.
func (d *Deployment) reviewLimits(old *api.Service, spec *api.ServiceSpec, change *skep.StackChange) {
	var reasons []string
	keys := map[string][]string{}
	for _, left := range d.leftOutLimits[spec.Annotations.Name] {
		if keys[left.reason] == nil {
			reasons = append(reasons, left.reason)
		}
		keys[left.reason] = append(keys[left.reason], left.key)
	}
	for _, reason := range reasons {
		remark.Add(change, remark.Remark{
			Code: remark.Limits, Standing: true, Text: "it runs without " + strings.Join(keys[reason], " and ") + ", because " + reason,
		})
	}
	if closed := d.closedByLimits[spec.Annotations.Name]; len(closed) > 0 {
		remark.AddNotes(change, remark.Limits, "with its limits it cannot move to "+nodeNames(closed)+"; that needs "+string(state.NeedSwarmd)+" there")
	}
	if old == nil || d.hasFinalSpecs() || change.Action != skep.StackChange_UPDATE {
		return
	}
	before := keysOutsideSpec(old.Spec.Task)
	added := slices.DeleteFunc(keysOutsideSpec(spec.Task), func(key string) bool { return slices.Contains(before, key) })
	if len(added) > 0 {
		remark.AddNotes(change, remark.Limits, "it restarts to apply "+strings.Join(added, " and "))
	}
}

// keysOutsideSpec returns the keys of the limits and the container options of a task.
func keysOutsideSpec(task *api.TaskSpec) []string {
	return slices.Concat(state.LimitsOf(task).Keys(), state.HostSettingsOf(task).OptionKeys())
}
