package apply

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/project/hostsettings"
	"skep/internal/project/placement"
	"skep/internal/service/pin"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// This file places the services that have host settings.

// PinHostServices gives each such service its node, unless it is global or none fits. The leader does that when it
// receives a stack, so that the scheduler can keep the services that share its volumes there, whichever starts first.
func (r *Request) PinHostServices(s *store.Snapshot) {
	machines := sync.OnceValue(func() *placement.Choice { return r.chooseMachines(s) })
	for _, service := range r.Services {
		spec := service.Spec
		if !state.HasHostSettings(spec.GetTask()) || model.IsGlobal(spec) || pin.Node(spec.Task) != "" {
			continue
		}
		if n := hostNode(s, r.networkGroup(s, service), r.linkedTo(spec), machines()); n != nil {
			pin.Add(spec.Task, n.GetId())
		}
	}
}

// networkGroup returns a service with those that use the same network, including the deployed ones that the request leaves out.
func (r *Request) networkGroup(s *store.Snapshot, service *skep.StackService) []*skep.StackService {
	all := slices.Clone(r.Services)
	for _, v := range lookup.ServicesOf(s, r.Options.Name) {
		stays := !r.Options.Prune || slices.Contains(r.Options.InactiveServices, store.NameOf(v))
		if stays && !r.Declares(store.KindService, store.NameOf(v)) {
			all = append(all, &skep.StackService{Spec: v.Spec})
		}
	}
	return claims.Sharing(all, networkTies, networkTies(service)...)
}

// linkedTo returns the services in the request that share a volume with spec.
func (r *Request) linkedTo(spec *api.ServiceSpec) []*api.Service {
	var project []*api.Service
	for _, other := range r.Specs() {
		project = append(project, &api.Service{Spec: other})
	}
	return claims.Group(project, &api.Service{Spec: spec})
}

// hostNode returns the node for a group, or nil. It never takes a service away from its data.
func hostNode(s *store.Snapshot, group []*skep.StackService, linked []*api.Service, machines *placement.Choice) *api.Node {
	fitting := fittingNodes(s, group)
	if machines.Requested() && slices.Contains(fitting, machines.Machine) {
		return machines.Machine
	}
	if needsConstraint(s, group, fitting) {
		return nil
	}
	var best *api.Node
	var bestRank []int
	for _, n := range fitting {
		some := func(is func(*skep.StackService) bool) bool { return slices.ContainsFunc(group, is) }
		rank := ranks(
			some(func(member *skep.StackService) bool { return livesOn(s, member.Spec, n) }),
			!slices.ContainsFunc(linked, func(v *api.Service) bool { return !model.MeetsConstraints(n, v.Spec.GetTask().GetPlacement()) }),
			slices.ContainsFunc(linked, func(v *api.Service) bool { return livesOn(s, v.Spec, n) }),
			some(func(member *skep.StackService) bool { return hasHostTraefik(member, n) }),
			isActive(n),
			!some(func(member *skep.StackService) bool { return lacksPath(member, n) }),
			some(func(member *skep.StackService) bool { return machines.For(member.Spec) == n }),
		)
		if best == nil || cmp.Or(slices.Compare(rank, bestRank), strings.Compare(state.NodeName(n), state.NodeName(best))) < 0 {
			best, bestRank = n, rank
		}
	}
	return best
}

func fittingNodes(s *store.Snapshot, group []*skep.StackService) (fitting []*api.Node) {
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !slices.ContainsFunc(group, func(member *skep.StackService) bool { return hostObstacle(s, member, m.Engine) != "" }) {
			fitting = append(fitting, m.Engine)
		}
	}
	return fitting
}

// ranks orders candidates by some advantages, the most important first.
func ranks(advantages ...bool) []int {
	rank := make([]int, len(advantages))
	for i, has := range advantages {
		if !has {
			rank[i] = 1
		}
	}
	return rank
}

func lacksPath(service *skep.StackService, n *api.Node) bool {
	_, lacking := nodesByPaths(service.MountFacts, lookup.MountsOf(service.Spec.Task))
	return lacking[n.GetId()] != ""
}

// livesOn reports whether the deployed version of a service is pinned to n, or runs there.
func livesOn(s *store.Snapshot, spec *api.ServiceSpec, n *api.Node) bool {
	old, _ := s.Services.Named(spec.Annotations.Name)
	if pinned := pin.Node(old.GetSpec().GetTask()); pinned != "" {
		return pinned == n.GetId()
	}
	return slices.ContainsFunc(lookup.RunningTasks(s, old), func(t *api.Task) bool { return t.GetNodeId() == n.GetId() })
}

// hostObstacle says why a service cannot be pinned to n, or returns "". It continues a sentence about the node. A
// service stays where it is while a device is unplugged.
func hostObstacle(s *store.Snapshot, service *skep.StackService, n *api.Node) string {
	spec := service.Spec
	if !model.MeetsConstraints(n, spec.Task.GetPlacement()) {
		return "does not meet the constraints of " + spec.Annotations.Name
	}
	old, _ := s.Services.Named(spec.Annotations.Name)
	had := state.NeedSetOf(state.NeedsOf(old.GetSpec().GetTask()))
	lacking, _ := hostsettings.Lacking(service.MountFacts, n, spec.Task)
	if pin.Node(old.GetSpec().GetTask()) == n.GetId() && len(slices.DeleteFunc(lacking, had.Has)) == 0 {
		return networkObstacle(s, service, n)
	}
	if lack := lackOf(s, service, n); lack != "" {
		return lack
	}
	homes := slices.DeleteFunc(dataNodes(s, spec), func(id string) bool {
		home, exists := s.Nodes.Get(id)
		return !exists || !model.MeetsConstraints(home, spec.Task.GetPlacement())
	})
	if len(homes) > 0 && !slices.Contains(homes, n.GetId()) {
		return "does not have the data of " + spec.Annotations.Name + ", which 'swarmctl volume move' can bring there"
	}
	return ""
}

// lackOf says what n lacks now for the host settings of a service, or returns "".
func lackOf(s *store.Snapshot, service *skep.StackService, n *api.Node) string {
	switch lacking, answered := hostsettings.Lacking(service.MountFacts, n, service.Spec.Task); {
	case len(lacking) == 0:
		return networkObstacle(s, service, n)
	case !pair.MachineOf(s.Nodes.Get, n).Paired():
		return "lacks " + string(state.NeedSwarmd)
	case !answered:
		return "has not answered whether it has " + state.NeedsText(lacking)
	default:
		return "lacks " + state.NeedsText(lacking)
	}
}

// recordHostNeeds stores what the nodes have said about the needs of the services.
func (d *Deployment) recordHostNeeds() error {
	if !slices.ContainsFunc(d.Services, func(s *skep.StackService) bool { return len(s.GetMountFacts().GetNeeds()) > 0 }) {
		return nil
	}
	ctx := context.Background() // the caller's rights do not apply to the leader's records
	return d.store.Update(ctx, func(tx *store.Tx) error {
		for _, service := range d.Services {
			if err := hostsettings.RecordSurvey(tx, service.MountFacts); err != nil {
				return err
			}
		}
		return nil
	})
}

// reviewHostSettings refuses a new version that no node could start, and adds the notes about a service with host settings.
func (d *Deployment) reviewHostSettings(ctx context.Context, s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, change *skep.StackChange) error {
	if !state.HasHostSettings(spec.Task) {
		return nil
	}
	if !state.HasPrivilegedSettings(spec.Task) {
		return reviewRepeatedTargets(s, old, spec, change)
	}
	if rights.From(ctx).Restricted() { // the guard refuses any write, and a retry must not block the other services
		if change.Action == skep.StackChange_RETRY || change.Action == skep.StackChange_RESUME {
			change.Action = skep.StackChange_NONE
			remark.AddWarnings(change, remark.FailedService, "it has failed, and only an admin can start a service with host settings again")
		}
		if len(change.Fields) == 1 && change.Fields[0].Path == credentialsPath {
			change.Action, change.Fields = skep.StackChange_NONE, nil
		}
		return nil
	}
	if d.Options.Rollback {
		return d.checkStillLocal(s, spec)
	}
	for reference := range model.SecretsOf(spec.Task) {
		secret, _ := s.Secrets.Get(reference.ID)
		if err := hostsettings.CheckSecret(secret); err != nil {
			return err
		}
	}
	if err := d.checkForeignWriters(s, old, spec); err != nil {
		return err
	}
	if err := d.checkPortsOfClients(s, spec); err != nil {
		return err
	}
	if absent := d.absentDevices[spec.Annotations.Name]; len(absent) > 0 {
		remark.Add(change, remark.Remark{
			Code: remark.AbsentDevice, Standing: true,
			Text: "it runs without " + state.NeedsText(absent) + ", which its node lacks; Docker allows that for a privileged service",
		})
	}
	if s.Nodes.Len() == 0 { // the files are being checked without a swarm
		return nil
	}
	fitting, obstacles := d.hostNodes(s, spec)
	isUnplaced := !model.IsGlobal(spec) && pin.Node(spec.Task) == ""
	if isUnplaced && len(fitting) > 1 && len(state.LocalNetworksOf(spec.Task)) > 0 {
		return constraintNeeded(fitting)
	}
	switch {
	case len(fitting) == 0 && (old == nil || d.changesTasks(s, old, spec) || pin.Node(spec.Task) != pin.Node(old.Spec.Task)):
		return model.Errorf(model.Precondition, "no node can run it: %s; provide what is missing, or remove the setting", obstacles)
	case len(fitting) == 0:
		remark.AddWarnings(change, remark.HostSettings, "no node can start it at the moment: "+obstacles)
	case !state.HasPrivilegedSettings(old.GetSpec().GetTask()), joinsFirstLocalNetwork(old, spec):
		d.noteHostCosts(s, spec, fitting, change)
	case state.HostSettingsOf(spec.Task).SharesNetwork && d.changesTasks(s, old, spec):
		remark.AddNotes(change, remark.HostSettings, "the services that use its network restart with it")
	}
	return nil
}

// checkPortsOfClients refuses to move a port to an owner from a service that is only now becoming its client. The owner
// would wait for the port, and the old version of the client for the owner.
func (d *Deployment) checkPortsOfClients(s *store.Snapshot, owner *api.ServiceSpec) error {
	for _, client := range d.Specs() {
		if state.HostSettingsOf(client.Task).NetworkOf != owner.Annotations.Name {
			continue
		}
		deployed, _ := s.Services.Named(client.Annotations.Name)
		for _, held := range deployed.GetSpec().GetEndpoint().GetPorts() {
			same := func(p *api.PortConfig) bool {
				return p.PublishedPort == held.PublishedPort && p.Protocol == held.Protocol
			}
			if held.PublishedPort != 0 && slices.ContainsFunc(owner.GetEndpoint().GetPorts(), same) {
				return model.Errorf(model.Precondition, "service %s still publishes port %d, and cannot hand it over in the deploy that "+
					"changes its network_mode; deploy once without that port, and then add it", client.Annotations.Name, held.PublishedPort)
			}
		}
	}
	return nil
}

// hostNodes names the nodes that can start a service now, and says why the others cannot.
func (d *Deployment) hostNodes(s *store.Snapshot, spec *api.ServiceSpec) (fitting []string, _ string) {
	service := d.byName[spec.Annotations.Name]
	unplaced := !model.IsGlobal(spec) && pin.Node(spec.Task) == ""
	var obstacles []string
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !model.MeetsConstraints(m.Engine, spec.Task.GetPlacement()) {
			continue
		}
		obstacle := lackOf(s, service, m.Engine)
		for _, member := range d.networkGroup(s, service) {
			mustLeave := !model.IsGlobal(spec) && !model.MeetsConstraints(m.Engine, member.Spec.Task.GetPlacement())
			if unplaced || mustLeave {
				obstacle = cmp.Or(obstacle, hostObstacle(s, member, m.Engine))
			}
		}
		if obstacle == "" {
			fitting = append(fitting, state.NodeName(m.Engine))
		} else {
			obstacles = append(obstacles, state.NodeName(m.Engine)+" "+obstacle)
		}
	}
	slices.Sort(fitting)
	slices.Sort(obstacles)
	return fitting, cmp.Or(strings.Join(obstacles[:min(len(obstacles), maxHostObstacles)], ", "), "none meets its constraints")
}

const maxHostObstacles = 5
