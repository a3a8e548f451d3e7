package apply

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/hostsettings"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// LeaveOutAbsentDevices removes from each privileged service the devices that no node has, unless they get another path.
// Such a container has all devices of its host, so the engine ignores these entries, and projects list optional ones.
// A device that the deployed version has stays, because it may only be unplugged.
func (r *Request) LeaveOutAbsentDevices(s *store.Snapshot) {
	for _, service := range r.Services {
		name, h := service.Spec.Annotations.Name, state.HostSettingsOf(service.Spec.GetTask())
		if !h.Privileged {
			continue
		}
		old, _ := s.Services.Named(name)
		deployed := state.HostSettingsOf(old.GetSpec().GetTask())
		var kept []state.Device
		for _, d := range h.Devices {
			ignoredByEngine := d.Source == d.Target && !d.IsCDI()
			need := state.Need(state.NeedDevice + d.Source)
			if ignoredByEngine && !slices.Contains(deployed.Needs(), need) && isAbsent(s, service, need, deployed.Privileged) {
				r.absentDevices[name] = append(r.absentDevices[name], need)
			} else {
				kept = append(kept, d)
			}
		}
		h.Devices = kept
		state.SetHostSettings(service.Spec.Task.GetContainer(), h)
	}
}

// isAbsent reports whether every node that a service may run on lacks something. For a node that has not answered, the
// record counts only if the service is known to do without.
func isAbsent(s *store.Snapshot, service *skep.StackService, need state.Need, doesWithout bool) bool {
	task := service.Spec.Task
	old, _ := s.Services.Named(service.Spec.Annotations.Name)
	home, pinned := s.Nodes.Get(pin.Node(old.GetSpec().GetTask()))
	staysHome := pinned && model.MeetsConstraints(home, task.GetPlacement())
	if doesWithout && staysHome { // a device on another node must not move the service, or block its deploy
		return !mayHave(service, home, need, doesWithout)
	}
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if m.Paired() && model.MeetsConstraints(m.Engine, task.GetPlacement()) && mayHave(service, m.Engine, need, doesWithout) {
			return false
		}
	}
	return true
}

func mayHave(service *skep.StackService, n *api.Node, need state.Need, trustRecord bool) bool {
	lacking, answered := hostsettings.Lacking(service.MountFacts, n, service.Spec.Task)
	if !answered && !trustRecord {
		return true
	}
	return !slices.Contains(lacking, need) && !slices.Contains(lacking, state.NeedSwarmd)
}
