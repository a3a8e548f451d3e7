package dockerapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/internal/engine/convert"
	"skep/internal/engine/olderengine"
	"skep/internal/service/preview"
	"skep/model"
)

func (h *Handler) selectServices(ctx context.Context, s selector) ([]*api.Service, error) {
	resp, err := h.control.ListServices(ctx, &api.ListServicesRequest{Filters: &api.ListServicesRequest_Filters{
		Names: s.names, NamePrefixes: s.namePrefixes, IdPrefixes: s.idPrefixes, Labels: s.labels,
	}})
	return resp.GetServices(), err
}

func (h *Handler) findService(ctx context.Context, ref string) (*api.Service, error) {
	return find(ctx, "service", ref, func() (*api.Service, error) {
		resp, err := h.control.GetService(ctx, &api.GetServiceRequest{ServiceId: ref})
		return resp.GetService(), err
	}, h.selectServices)
}

func (h *Handler) listServices(w http.ResponseWriter, r *http.Request) error {
	f, err := parseFilters(r, "id", "name", "label", "mode", "runtime")
	if err != nil {
		return err
	}
	list := func() ([]*api.Service, error) {
		services, err := h.selectServices(r.Context(), f.selector())
		return slices.DeleteFunc(services, func(s *api.Service) bool {
			mode := strings.ReplaceAll(model.ModeName(s.Spec), " ", "-")
			return !f.match("mode", mode) || !slices.Contains(runtimes(f), model.RuntimeOf(s.Spec.GetTask()))
		}), err
	}
	var services []*api.Service
	if h.fromTraefik(r) {
		services, err = h.withRoutes(r.Context(), list)
	} else {
		services, err = list()
	}
	if err != nil {
		return err
	}
	var statuses map[string]*swarm.ServiceStatus
	if boolParam(r, "status") {
		if statuses, err = h.serviceStatuses(r.Context(), services); err != nil {
			return err
		}
	}
	writeList(w, services, func(s *api.Service) swarm.Service {
		out := convert.Service(s)
		out.ServiceStatus = statuses[s.Id]
		return out
	})
	return nil
}

func (h *Handler) serviceStatuses(ctx context.Context, services []*api.Service) (map[string]*swarm.ServiceStatus, error) {
	ids := make([]string, len(services))
	for i, s := range services {
		ids[i] = s.Id
	}
	resp, err := h.control.ListServiceStatuses(ctx, &api.ListServiceStatusesRequest{Services: ids})
	statuses := make(map[string]*swarm.ServiceStatus, len(ids))
	for _, s := range resp.GetStatuses() {
		statuses[s.ServiceId] = &swarm.ServiceStatus{RunningTasks: s.RunningTasks, DesiredTasks: s.DesiredTasks, CompletedTasks: s.CompletedTasks}
	}
	return statuses, err
}

func (h *Handler) inspectService(w http.ResponseWriter, r *http.Request) error {
	if boolParam(r, "insertDefaults") {
		return inspect(h.findService, convert.ServiceWithDefaults)(w, r)
	}
	return inspect(h.findService, convert.Service)(w, r)
}

// serviceBody is the body of a create or update request.
type serviceBody struct {
	swarm.ServiceSpec
	// Networks is the deprecated location of TaskTemplate.Networks. docker-py still uses it.
	Networks []swarm.NetworkAttachmentConfig
}

func (h *Handler) createService(w http.ResponseWriter, r *http.Request) error {
	body, err := decode[serviceBody](r)
	if err != nil {
		return err
	}
	if body.Name == "" {
		body.Name = "service_" + model.NewID(rand.Reader)[:10]
	}
	if err := h.resolveNetworks(r.Context(), &body, nil); err != nil {
		return err
	}
	spec, err := convert.ParseServiceSpec(body.ServiceSpec)
	if err != nil {
		return err
	}
	setRegistryAuth(spec, r)
	resp, err := h.control.CreateService(r.Context(), &api.CreateServiceRequest{Spec: spec})
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, swarm.ServiceCreateResponse{ID: resp.GetService().GetId(), Warnings: h.serviceWarnings(r.Context(), spec)})
}

func (h *Handler) updateService(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	body, base, err := decodeUpdate[serviceBody](r)
	if err != nil {
		return err
	}
	old, err := h.findService(ctx, r.PathValue("id"))
	if err != nil {
		return err
	}
	req := &api.UpdateServiceRequest{ServiceId: old.Id, ServiceVersion: base, Spec: old.Spec}
	var warnings []string
	switch rollback := r.URL.Query().Get("rollback"); rollback {
	case "previous":
		req.Rollback = api.UpdateServiceRequest_PREVIOUS
	case "", "none":
		if warnings, err = checkAuthSource(r); err != nil {
			return err
		}
		body.Name = cmp.Or(body.Name, old.Spec.GetAnnotations().GetName())
		if err := h.resolveNetworks(ctx, &body, convert.ServiceSpec(old.Spec).TaskTemplate.Networks); err != nil {
			return err
		}
		if req.Spec, err = convert.ParseServiceUpdate(old.Spec, body.ServiceSpec); err != nil {
			return err
		}
		setRegistryAuth(req.Spec, r)
	default:
		return invalid("unrecognized rollback option %.80q: use previous or none", rollback)
	}
	previewed, err := preview.Update(ctx, h.conn, old, req.Spec, req.Rollback)
	if err != nil {
		return err
	}
	resp, err := h.control.UpdateService(ctx, req)
	if err != nil {
		return err
	}
	warnings = slices.Concat(warnings, previewed.Warnings, previewed.Unchecked, h.serviceWarnings(ctx, resp.GetService().GetSpec()))
	return writeJSON(w, http.StatusOK, swarm.ServiceUpdateResponse{Warnings: warnings})
}

func (h *Handler) serviceWarnings(ctx context.Context, spec *api.ServiceSpec) []string {
	return append(model.ServiceWarnings(spec), olderengine.Warnings(ctx, h.control, spec.GetTask())...)
}

func (h *Handler) removeService(_ http.ResponseWriter, r *http.Request) error {
	s, err := h.findService(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	_, err = h.control.RemoveService(r.Context(), &api.RemoveServiceRequest{ServiceId: s.Id})
	return err
}

// resolveNetworks replaces network names with IDs. Targets that the service already has stay as
// they are, so that its tasks are not replaced.
func (h *Handler) resolveNetworks(ctx context.Context, body *serviceBody, current []swarm.NetworkAttachmentConfig) error {
	if len(body.TaskTemplate.Networks) == 0 {
		body.TaskTemplate.Networks = body.Networks
	}
	for i, a := range body.TaskTemplate.Networks {
		if slices.ContainsFunc(current, func(c swarm.NetworkAttachmentConfig) bool { return c.Target == a.Target }) {
			continue
		}
		n, err := h.findServiceNetwork(ctx, a.Target)
		if err != nil {
			return err
		}
		body.TaskTemplate.Networks[i].Target = n.Id
	}
	return nil
}

// findServiceNetwork is like findNetwork, but also accepts the engine's IDs of host and bridge.
func (h *Handler) findServiceNetwork(ctx context.Context, ref string) (*api.Network, error) {
	n, err := h.findNetwork(ctx, ref)
	if !isNotFound(err) {
		return n, err
	}
	switch local, localErr := h.engineNetwork(ctx, ref, nil); {
	case localErr != nil || local.value.Scope == convert.SwarmScope:
		return nil, err
	case local.value.Name == network.NetworkHost || local.value.Name == network.NetworkBridge:
		return h.findNetwork(ctx, local.value.Name)
	default:
		return nil, errorf(http.StatusForbidden, "The network %s cannot be used with services: it is local to this node; use an overlay network", local.value.Name)
	}
}

const registryAuthHeader = "X-Registry-Auth"

// setRegistryAuth stores the request's credentials in spec. If there are none, the manager keeps
// the service's current ones.
func setRegistryAuth(spec *api.ServiceSpec, r *http.Request) {
	if c, auth := spec.GetTask().GetContainer(), r.Header.Get(registryAuthHeader); c != nil && auth != "" {
		c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: auth}
	}
}

// checkAuthSource validates registryAuthFrom for an update that is not a rollback.
func checkAuthSource(r *http.Request) (warnings []string, err error) {
	switch from := swarm.RegistryAuthSource(r.URL.Query().Get("registryAuthFrom")); {
	case from == "" || from == swarm.RegistryAuthFromSpec || r.Header.Get(registryAuthHeader) != "":
		return nil, nil
	case from == swarm.RegistryAuthFromPreviousSpec:
		return []string{"registryAuthFrom=previous-spec is ignored: a service keeps its newest registry credentials"}, nil
	default:
		return nil, invalid("unsupported registryAuthFrom value %.80q: use spec or previous-spec", from)
	}
}
