package controlapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/hostsettings"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// checkNetworks rejects explicit attachments to the ingress network.
func checkNetworks(s *store.Snapshot, spec *api.ServiceSpec) error {
	for _, attachments := range [][]*api.NetworkAttachmentConfig{spec.GetTask().GetNetworks(), spec.GetNetworks()} {
		for _, a := range attachments {
			network, ok := s.Networks.Get(a.GetTarget())
			if !ok {
				network, ok = s.Networks.Named(a.GetTarget())
			}
			if ok && model.IsIngress(network.GetSpec()) {
				return model.Errorf(model.Invalid, "the service cannot attach to the ingress network %.80q: tasks are attached automatically when they publish ports; remove it from networks", a.GetTarget())
			}
		}
	}
	return nil
}

// checkSwap rejects a swap limit without a memory limit, as Docker 29 does. Earlier releases stored that
// combination, so it is accepted if old, the current spec, has it too.
func checkSwap(old, spec *api.ServiceSpec) error {
	ineffective := func(r *api.ResourceRequirements) bool {
		return r.GetSwapBytes() != nil && r.GetLimits().GetMemoryBytes() == 0
	}
	if ineffective(spec.GetTask().GetResources()) && !ineffective(old.GetTask().GetResources()) {
		return model.Errorf(model.Invalid, "memory swap is set, but no memory-limit was set: a swap limit has no effect without one; add --limit-memory")
	}
	return nil
}

// checkImage rejects a shipped image that the swarm does not have. A plan may name one that is yet to be built.
func (s *Server) checkImage(snapshot *store.Snapshot, spec *api.ServiceSpec) error {
	image := spec.GetTask().GetContainer().GetImage()
	if !state.IsShipped(image) || s.dryRun && strings.HasSuffix(image, state.UnbuiltTag) {
		return nil
	}
	if _, held := snapshot.Resources.Get(state.ShippedImageID(image)); !held {
		return model.Errorf(model.Invalid, "the swarm does not have image %.300s: use a reference from 'swarmctl image ls', "+
			"or ship it with 'swarmctl image push'", image)
	}
	return nil
}

// checkImageReachesNodes rejects a new shipped image for a global service if a node that runs the service cannot get
// it, because that update could not complete. It accepts the image of the rollback target, which an undo writes.
func checkImageReachesNodes(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) error {
	imageOf := func(spec *api.ServiceSpec) string { return spec.GetTask().GetContainer().GetImage() }
	image := imageOf(spec)
	if spec.GetGlobal() == nil || !state.IsShipped(image) || image == imageOf(old.GetSpec()) || image == imageOf(old.GetPreviousSpec()) {
		return nil
	}
	for _, t := range slices.SortedFunc(s.TasksOf(old.GetId()), model.ByCreation) {
		n, _ := s.Nodes.Get(t.GetNodeId())
		if !model.Wanted(t.GetDesiredState()) || !fit.Available(n) || !fit.LacksOnlyImage(n, spec.GetTask()) {
			continue
		}
		why := "has a platform that the image was not built for"
		if pair.LacksImage(n, image) {
			why = pair.WhyNoImages(n)
		}
		return model.Errorf(model.Precondition, "node %s runs the global service %s, but %s; correct that, "+
			"or stop the service there with the constraint node.id!=%s", state.NodeName(n), store.NameOf(old), why, n.GetId())
	}
	return nil
}

// checkIngress rejects ingress-mode ports if there is no ingress network.
func checkIngress(s *store.Snapshot, e *api.EndpointSpec) error {
	i := slices.IndexFunc(e.GetPorts(), func(p *api.PortConfig) bool { return p.GetPublishMode() == api.PortConfig_INGRESS })
	if i < 0 {
		return nil
	}
	for n := range s.Networks.All() {
		if model.IsIngress(n.GetSpec()) {
			return nil
		}
	}
	return model.Errorf(model.Precondition, "port %s is published in ingress mode, but this cluster has no ingress network; create one, or publish the port with mode=host", model.PortText(e.GetPorts()[i]))
}

// checkPorts rejects a published port that conflicts with another service. Two services
// may share a host-mode port, and the scheduler then keeps them on different nodes.
func checkPorts(s *store.Snapshot, id string, spec *api.ServiceSpec) error {
	wanted := make(map[port]*api.PortConfig)
	for _, p := range portsOf(spec) {
		if p.GetPublishedPort() != 0 {
			wanted[portOf(p)] = p
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	conflict := func(held []*api.PortConfig) *api.PortConfig {
		for _, p := range held {
			if want, ok := wanted[portOf(p)]; ok && (want.GetPublishMode() != api.PortConfig_HOST || p.GetPublishMode() != api.PortConfig_HOST) {
				return want
			}
		}
		return nil
	}
	for other := range s.Services.All() {
		if other.GetId() == id {
			continue
		}
		name := other.GetSpec().GetAnnotations().GetName()
		if p := cmp.Or(conflict(portsOf(other.GetSpec())), conflict(other.GetEndpoint().GetPorts())); p != nil {
			return model.Errorf(model.Invalid, "port %s is already in use by service %q (%s): a port in ingress mode is reserved on every node; publish another port", model.PortText(p), name, other.GetId())
		}
		if p := conflict(portsOf(other.GetPreviousSpec())); p != nil && mayRollBack(s, other) {
			return model.Errorf(model.Invalid, "port %s is already in use by service %q (%s), whose update is unfinished. A rollback would need it; %s",
				model.PortText(p), name, other.GetId(), untilReleased(other))
		}
	}
	return nil
}

// portsOf includes the ports on one address of the host, whose traffic the routing mesh would take.
func portsOf(spec *api.ServiceSpec) []*api.PortConfig {
	return slices.Concat(spec.GetEndpoint().GetPorts(), hostsettings.AddressPorts(spec.GetTask()))
}

func samePorts(a, b *api.ServiceSpec) bool {
	return proto.Equal(a.GetEndpoint(), b.GetEndpoint()) &&
		slices.Equal(state.HostSettingsOf(a.GetTask()).Ports, state.HostSettingsOf(b.GetTask()).Ports)
}

// port identifies a published port.
type port struct {
	number   uint32
	protocol api.PortConfig_Protocol
}

func portOf(p *api.PortConfig) port { return port{p.GetPublishedPort(), p.GetProtocol()} }

// checkReferences verifies that the secrets and configs of a task exist under the
// referenced names.
func checkReferences(s *store.Snapshot, spec *api.TaskSpec) error {
	process, err := model.Process(spec)
	if err != nil {
		return err
	}
	secrets := slices.AppendSeq(filesOf(process.GetSecrets()), model.SecretsOf(spec))
	if err := checkExist("secret", secrets, func(id string) (string, bool) {
		secret, ok := s.Secrets.Get(id)
		return secret.GetSpec().GetAnnotations().GetName(), ok
	}); err != nil {
		return err
	}
	configs := slices.AppendSeq(filesOf(process.GetConfigs()), model.ConfigsOf(spec))
	return checkExist("config", configs, func(id string) (string, bool) {
		config, ok := s.Configs.Get(id)
		return config.GetSpec().GetAnnotations().GetName(), ok
	})
}

func filesOf(files []*skep.FileReference) []model.Reference {
	references := make([]model.Reference, len(files))
	for i, f := range files {
		references[i] = model.Reference{ID: f.GetId(), Name: f.GetName()}
	}
	return references
}

// checkExist returns an error that lists the references with an unknown ID or a wrong
// name.
func checkExist(what string, references []model.Reference, nameOf func(id string) (string, bool)) error {
	var missing []string
	for _, r := range references {
		name, ok := nameOf(r.ID)
		if ok && (r.Name == "" || r.Name == name) {
			continue
		}
		called := r.Name
		if called == "" {
			called = r.ID
		}
		if !slices.Contains(missing, called) {
			missing = append(missing, called)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return model.Errorf(model.Invalid, "%ss not found: %s; create them, or refer to existing ones by ID and name", what, quoteNames(missing))
}

// quoteNames formats up to ten names for an error message.
func quoteNames(names []string) string {
	const limit = 10
	more := ""
	if len(names) > limit {
		more = fmt.Sprintf(" and %d more", len(names)-limit)
		names = names[:limit]
	}
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = fmt.Sprintf("%.80q", name)
	}
	return strings.Join(quoted, ", ") + more
}
