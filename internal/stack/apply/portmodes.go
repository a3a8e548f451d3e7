package apply

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/project/hostsettings"
	"skep/internal/project/placement"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// This file gives a mode to the ports for which a project's files name none.

const leavesMeshNote = "its ports leave the routing mesh, so that its programs see the addresses of their visitors; " +
	"to prevent that, give the ports mode: ingress"

// SupplyPortModes makes host ports of those of a project's single services. The leader does that when it receives a
// stack, so that all steps of a deploy decide alike. Afterwards, PortModes lists only the ports whose mode Skep chooses.
func (r *Request) SupplyPortModes(s *store.Snapshot) error {
	// Docker's managers would move the ports back, as would release 0.12.0, to which a swarm without the record can return.
	awaitsUpgrade := s.Nodes.Len() > 0 && featuregate.RecordedRelease(s) == 0
	reliedOn := r.meshPortsInUse(s)
	for _, service := range r.Services {
		spec := service.Spec
		if awaitsUpgrade || !state.IsProjectContainer(spec) || len(spec.GetEndpoint().GetPorts()) == 0 {
			service.PortModes = nil
			continue
		}
		old, _ := s.Services.Named(spec.Annotations.Name)
		if err := r.supplyModesOf(s, service, old.GetSpec(), reliedOn); err != nil {
			return lookup.ErrorOf(store.KindService, spec.Annotations.Name, err)
		}
	}
	return nil
}

func (r *Request) supplyModesOf(s *store.Snapshot, service *skep.StackService, old *api.ServiceSpec, reliedOn map[PortID]*api.PortConfig) error {
	spec, lacksModes := service.Spec, service.PortModes == nil
	if lacksModes {
		service.PortModes = keepDeployedModes(old, spec)
	}
	if MeshCause(spec) != "" {
		return nil
	}
	unnamed := PortsWithoutMode(service, spec)
	if err := r.openOnHost(s, service, old, reliedOn); err != nil {
		return err
	}
	namesIngress := len(state.PortsIn(api.PortConfig_INGRESS, spec)) > 0 && !slices.ContainsFunc(unnamed, isInMesh)
	if lacksModes {
		namesIngress = namesIngress && state.NamesIngress(old)
	}
	if namesIngress {
		spec.Annotations.Labels[state.NamesIngressLabel] = "true"
	}
	return nil
}

// MeshCause says why the files of a service need the routing mesh for ports without a mode, or returns "".
func MeshCause(spec *api.ServiceSpec) string {
	if spec.GetGlobal() != nil {
		return "it is global"
	}
	hasNoReplicas := spec.GetReplicated() != nil && spec.GetReplicated().GetReplicas() == 0
	if !placement.IsSingle(spec) && !hasNoReplicas {
		return "it has several replicas"
	}
	if spec.GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST {
		return "it has order: start-first"
	}
	return ""
}

// PortsWithoutMode returns those ports of spec whose mode is left to Skep. spec is a version of service.
func PortsWithoutMode(service *skep.StackService, spec *api.ServiceSpec) []*api.PortConfig {
	unset := map[string]bool{}
	for _, entry := range service.GetPortModes().GetUnset() {
		unset[entry] = true
	}
	return slices.DeleteFunc(slices.Clone(spec.GetEndpoint().GetPorts()), func(p *api.PortConfig) bool { return !unset[entryOf(p)] })
}

func entryOf(p *api.PortConfig) string {
	return state.PortEntryText(p.PublishedPort, p.TargetPort, p.Protocol.String())
}

// PortID identifies a port through edits of its mode and, if it has a number, of its target.
type PortID struct {
	published, target uint32
	protocol          api.PortConfig_Protocol
}

// IDOf returns the identity of p.
func IDOf(p *api.PortConfig) PortID {
	if p.PublishedPort == 0 {
		return PortID{target: p.TargetPort, protocol: p.Protocol}
	}
	return PortID{published: p.PublishedPort, protocol: p.Protocol}
}

// PortsByID returns the ports that some services, which may be nil, publish in a mode.
func PortsByID(mode api.PortConfig_PublishMode, specs ...*api.ServiceSpec) map[PortID]*api.PortConfig {
	ports := map[PortID]*api.PortConfig{}
	for _, spec := range specs {
		for _, p := range state.PortsIn(mode, spec) {
			ports[IDOf(p)] = p
		}
	}
	return ports
}

// meshPortsInUse returns the stack's ports in the routing mesh, if visitors may arrive there through another machine.
func (r *Request) meshPortsInUse(s *store.Snapshot) map[PortID]*api.PortConfig {
	if !lookup.HasSeveralMachines(s) {
		return nil
	}
	var specs []*api.ServiceSpec
	for _, svc := range lookup.ServicesOf(s, r.Options.Name) {
		specs = append(specs, svc.Spec)
	}
	return PortsByID(api.PortConfig_INGRESS, specs...)
}

// keepDeployedModes returns the modes of a project's service that comes from a stack file, as "stack config --compose" prints
// one. That file does not say which ports had a mode, so a deployed port keeps its own, and a new port counts as having none.
func keepDeployedModes(old, spec *api.ServiceSpec) *skep.PortModes {
	modes := &skep.PortModes{}
	onHost, inMesh := PortsByID(api.PortConfig_HOST, old), PortsByID(api.PortConfig_INGRESS, old)
	for _, p := range spec.Endpoint.Ports {
		deployed := onHost[IDOf(p)]
		mayNameHost := p.PublishMode == api.PortConfig_HOST && !state.HasHostSettings(spec.Task)
		if mayNameHost || inMesh[IDOf(p)] != nil {
			continue
		}
		if deployed != nil && !state.DefaultPortsOf(old.Task).Has(entryOf(deployed)) {
			p.PublishMode = api.PortConfig_HOST
			continue
		}
		modes.Unset = append(modes.Unset, entryOf(p))
		if deployed != nil && state.DefaultPortsOf(old.Task).IsIPv4Only(entryOf(deployed)) {
			modes.Ipv4Only = append(modes.Ipv4Only, entryOf(p))
		}
	}
	return modes
}

func isInMesh(p *api.PortConfig) bool { return p.PublishMode == api.PortConfig_INGRESS }

// openOnHost gives the host mode to the ports of a single service, apart from those that must stay in the routing mesh.
func (r *Request) openOnHost(s *store.Snapshot, service *skep.StackService, old *api.ServiceSpec, reliedOn map[PortID]*api.PortConfig) error {
	staysScaled := r.Options.PreserveScale && old.GetReplicated().GetReplicas() > 1
	wasOnHost, ofOthers := PortsByID(api.PortConfig_HOST, old), r.portsOfOthers(s, service)
	var chosen []string
	for _, p := range PortsWithoutMode(service, service.Spec) {
		if !isInMesh(p) { // as with host settings
			chosen = append(chosen, entryOf(p))
			continue
		}
		needsMesh := staysScaled || reliedOn[IDOf(p)] != nil
		if needsMesh && wasOnHost[IDOf(p)] == nil {
			continue
		}
		if other := ofOthers[IDOf(p)]; other != "" {
			return model.Errorf(model.Invalid, "port %s is already in use by service %.80s; publish another port, "+
				"or give both mode: host to run them on different machines", entryOf(p), other)
		}
		p.PublishMode = api.PortConfig_HOST
		chosen = append(chosen, entryOf(p))
	}
	service.PortModes.Unset = chosen
	return nil
}

// portsOfOthers returns the names of the other services of the request by their fixed ports. It leaves out a host port
// that both are deployed with, as on machines without IPVS.
func (r *Request) portsOfOthers(s *store.Snapshot, service *skep.StackService) map[PortID]string {
	deployedOnHost := func(declared *skep.StackService) map[PortID]*api.PortConfig {
		old, _ := s.Services.Named(declared.Spec.Annotations.Name)
		return PortsByID(api.PortConfig_HOST, old.GetSpec())
	}
	names, own := map[PortID]string{}, deployedOnHost(service)
	for _, other := range r.Services {
		theirs := deployedOnHost(other)
		for _, p := range other.Spec.GetEndpoint().GetPorts() {
			isShared := own[IDOf(p)] != nil && theirs[IDOf(p)] != nil
			if other != service && p.PublishedPort != 0 && !isShared {
				names[IDOf(p)] = other.Spec.Annotations.Name
			}
		}
	}
	return names
}

// keepMeshPorts takes back the host mode of the ports that old has in the routing mesh, and returns them. No task restarts
// only for the default. It must precede every step that asks whether the tasks change.
func (d *Deployment) keepMeshPorts(old *api.Service, spec *api.ServiceSpec) (held []*api.PortConfig) {
	if d.Options.Rollback || spec.GetEndpoint().GetMode() == api.EndpointSpec_DNSRR {
		return nil
	}
	inMesh := PortsByID(api.PortConfig_INGRESS, old.GetSpec())
	for _, p := range PortsWithoutMode(d.byName[spec.Annotations.Name], spec) {
		if !isInMesh(p) && inMesh[IDOf(p)] != nil {
			p.PublishMode = api.PortConfig_INGRESS
			held = append(held, p)
		}
	}
	return held
}

// releaseMeshPorts undoes keepMeshPorts if the service gets new tasks anyway, and returns a note about that.
func (d *Deployment) releaseMeshPorts(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, held []*api.PortConfig) ([]string, error) {
	if len(held) == 0 || !d.changesTasks(s, old, spec) {
		return nil, nil
	}
	for _, p := range held {
		p.PublishMode = api.PortConfig_HOST
	}
	return []string{leavesMeshNote}, d.completeHostPorts(s, old, spec)
}

// completeHostPorts adds to the task of spec what its node needs to know about its host ports.
func (d *Deployment) completeHostPorts(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) error {
	service := d.byName[spec.Annotations.Name]
	if d.Options.Rollback {
		return nil
	}
	if !state.IsProject(spec) {
		return hostsettings.CheckRepeatedTargets(old.GetSpec(), spec)
	}
	if service.GetPortModes() == nil {
		return nil
	}
	state.SetDefaultPorts(spec.Task.GetContainer(), defaultPorts(service, old.GetSpec(), spec))
	return d.openRepeatedTargets(s, service, spec)
}

// defaultPorts leaves out the ports that an earlier release has opened on the host by itself, because IPv6 visitors may use them.
func defaultPorts(service *skep.StackService, old, spec *api.ServiceSpec) state.DefaultPorts {
	var wasForced map[PortID]*api.PortConfig
	if state.HasPrivilegedSettings(old.GetTask()) || state.SuppliedDNSRR(old) {
		wasForced = PortsByID(api.PortConfig_HOST, old)
	}
	var entries []string
	ipv4Only := service.PortModes.Ipv4Only
	for _, p := range PortsWithoutMode(service, spec) {
		deployed := wasForced[IDOf(p)]
		keepsIPv6 := deployed != nil && !state.DefaultPortsOf(old.Task).Has(entryOf(deployed))
		if isInMesh(p) || keepsIPv6 {
			continue
		}
		entry := entryOf(p)
		if slices.Contains(ipv4Only, entry) {
			entry = state.IPv4OnlyPrefix + entry
		}
		entries = append(entries, entry)
	}
	hasAll := len(entries) > 0 && len(entries) == len(state.PortsIn(api.PortConfig_HOST, spec))
	if hasAll && len(ipv4Only) == 0 {
		return state.AllDefaultPorts
	}
	return state.DefaultPorts(strings.Join(entries, ","))
}

// openRepeatedTargets has swarmd recreate the container of a service with several host ports for one of its own ports,
// because an engine's agent opens only the last of them.
func (d *Deployment) openRepeatedTargets(s *store.Snapshot, service *skep.StackService, spec *api.ServiceSpec) error {
	repeated := state.RepeatedTargets(state.PortsIn(api.PortConfig_HOST, spec))
	if len(repeated) == 0 || state.HasPrivilegedSettings(spec.Task) {
		return nil
	}
	refuse := func(because string) error {
		return model.Errorf(model.Precondition, "its port %s cannot have several host ports, because %s; "+
			"keep one of these entries in ports, or give them mode: ingress", repeated[0], because)
	}
	namesVIP := service.EndpointModeSet && spec.Endpoint.Mode == api.EndpointSpec_VIP
	if namesVIP || slices.ContainsFunc(spec.Endpoint.Ports, isInMesh) {
		return refuse("it would lose the virtual IP that endpoint_mode or an ingress port needs")
	}
	state.SetHostSettings(spec.Task.GetContainer(), state.HostSettings{Expose: repeated})
	spec.Endpoint.Mode = api.EndpointSpec_DNSRR
	nodes := lookup.EligibleNodes(s, spec.Task)
	if len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n *api.Node) bool { return pair.MachineOf(s.Nodes.Get, n).Paired() }) {
		return refuse("that needs " + string(state.NeedSwarmd))
	}
	return nil
}

// reviewRepeatedTargets is reviewHostSettings for a service that has them only from openRepeatedTargets.
func reviewRepeatedTargets(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, change *skep.StackChange) error {
	cause := state.HostSettingsOf(spec.Task).Cause()
	for reference := range model.SecretsOf(spec.Task) {
		if secret, _ := s.Secrets.Get(reference.ID); hostsettings.CheckSecret(secret) != nil {
			return model.Errorf(model.Invalid, "it %s, and so cannot use secret %s, which has a driver; "+
				"keep one of these entries in ports, or give them mode: ingress", cause, store.NameOf(secret))
		}
	}
	if !state.HasHostSettings(old.GetSpec().GetTask()) {
		remark.AddNotes(change, remark.HostSettings, "it "+cause+", so it gets a new address whenever it restarts")
	}
	return nil
}
