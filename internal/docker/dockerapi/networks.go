package dockerapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client/pkg/versions"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/engine/convert"
	"skep/model"
)

// networkIdentity is the part of an engine's network that the handler reads.
type networkIdentity struct{ ID, Name, Scope string }

func (h *Handler) selectNetworks(ctx context.Context, s selector) ([]*api.Network, error) {
	resp, err := h.control.ListNetworks(ctx, &api.ListNetworksRequest{Filters: &api.ListNetworksRequest_Filters{Names: s.names, IdPrefixes: s.idPrefixes}})
	return resp.GetNetworks(), err
}

func (h *Handler) findNetwork(ctx context.Context, ref string) (*api.Network, error) {
	n, err := find(ctx, "network", ref, func() (*api.Network, error) {
		resp, err := h.control.GetNetwork(ctx, &api.GetNetworkRequest{NetworkId: ref})
		return resp.GetNetwork(), err
	}, h.selectNetworks)
	if isNotFound(err) {
		if denial := h.needsNetworkGrant(ctx, ref); denial != nil {
			return nil, denial
		}
	}
	return n, err
}

func (h *Handler) engineNetwork(ctx context.Context, ref string, params url.Values) (verbatim[networkIdentity], error) {
	return getFromEngine[verbatim[networkIdentity]](ctx, h.engine, "/networks/"+ref, params)
}

// swarmNetworks lists the swarm's networks, except its placeholders for host and bridge.
func (h *Handler) swarmNetworks(ctx context.Context) ([]network.Network, error) {
	all, err := h.selectNetworks(ctx, selector{})
	var out []network.Network
	for _, n := range all {
		if n := convert.Network(n); n.Labels[model.PredefinedLabel] == "" {
			out = append(out, n)
		}
	}
	return out, err
}

// listNetworks merges both sources. If one is unavailable, it lists the other.
func (h *Handler) listNetworks(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	f, err := parseFilters(r, "dangling", "driver", "id", "label", "name", "scope", "type")
	if err != nil {
		return err
	}
	if err := f.checkBool("dangling"); err != nil {
		return err
	}
	if err := f.check("type", "builtin", "custom"); err != nil {
		return err
	}
	wantSwarm := f.match("scope", convert.SwarmScope)
	wantLocal := h.engine != nil && f.matchFunc("scope", func(s string) bool { return s != convert.SwarmScope })
	var local []verbatim[networkIdentity]
	var localErr error
	if wantLocal {
		local, localErr = getFromEngine[[]verbatim[networkIdentity]](ctx, h.engine, "/networks", r.URL.Query())
		if localErr != nil && (!wantSwarm || !h.unavailable(ctx, localErr)) {
			return localErr
		}
	}
	out := []json.Marshaler{}
	if wantSwarm {
		shared, err := h.swarmNetworks(ctx)
		if err == nil {
			// The engine keeps its copy of a removed network until the last task has stopped.
			// Listing it would make a stack deployment skip creating the network.
			local = slices.DeleteFunc(local, func(n verbatim[networkIdentity]) bool { return n.value.Scope == convert.SwarmScope })
		} else if !wantLocal || localErr != nil || !h.unavailable(ctx, err) {
			return err
		}
		for _, n := range shared {
			if matchNetwork(f, n) {
				out = append(out, verbatim[network.Inspect]{value: network.Inspect{Network: n}})
			}
		}
	}
	for _, n := range local {
		out = append(out, n)
	}
	return writeJSON(w, http.StatusOK, out)
}

// matchNetwork filters a swarm network. Docker counts all of them as custom and dangling.
func matchNetwork(f filters, n network.Network) bool {
	return f.matchPattern("id", n.ID) && f.matchPattern("name", n.Name) && f.match("driver", n.Driver) &&
		f.matchLabels("label", n.Labels) && f.match("type", "custom") && f.matchBool("dangling", true)
}

// locateNetwork finds the network named in the path. Both results are set for a swarm network that
// is in use on this node.
func (h *Handler) locateNetwork(r *http.Request) (shared *api.Network, local json.RawMessage, err error) {
	ctx, ref, scope := r.Context(), r.PathValue("id"), r.URL.Query().Get("scope")
	found, localErr := h.engineNetwork(ctx, ref, r.URL.Query())
	if n := found.value; n.Scope != convert.SwarmScope && (n.Name == ref || n.ID == ref) {
		return nil, found.raw, nil
	}
	err = notFound("network", ref)
	if scope == "" || scope == convert.SwarmScope {
		shared, err = h.findNetwork(ctx, ref)
	}
	switch {
	case err == nil && shared.Id == found.value.ID:
		return shared, found.raw, nil
	case err == nil:
		return shared, nil, nil
	case localErr == nil:
		return nil, found.raw, nil
	case h.engine != nil && scope != convert.SwarmScope && (isNotFound(err) || h.unavailable(ctx, err)):
		return nil, nil, localErr // Compose needs the engine's 404 also without a quorum
	}
	return nil, nil, err
}

func (h *Handler) inspectNetwork(w http.ResponseWriter, r *http.Request) error {
	shared, local, err := h.locateNetwork(r)
	if err != nil {
		return err
	}
	status := h.networkStatus(r.Context(), shared)
	if local == nil {
		unused := network.Inspect{Network: convert.Network(shared), Status: status}
		if versions.GreaterThanOrEqualTo(pathVersion(r.Context()), "1.52") {
			unused.Containers = map[string]network.EndpointResource{}
		}
		return writeJSON(w, http.StatusOK, unused)
	}
	// The engine's copy includes containers and peers, but counts only the addresses on this node.
	if status == nil {
		return writeJSON(w, http.StatusOK, local)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(local, &fields); err != nil {
		return err
	}
	if fields["Status"], err = marshal(status); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, fields)
}

// networkStatus returns the address usage of a swarm network, which API 1.52 added. It returns nil
// for an older client, a network without subnets, and a manager that cannot report it.
func (h *Handler) networkStatus(ctx context.Context, n *api.Network) *network.Status {
	deploys := rights.From(ctx).Role() == skep.Rights_DEPLOY // the counts include other stacks
	if len(n.GetIpam().GetConfigs()) == 0 || versions.LessThan(apiVersion(ctx), "1.52") || deploys {
		return nil
	}
	usage, err := skep.NewInsightClient(h.conn).Addresses(ctx, &skep.AddressesRequest{NetworkId: n.GetId()})
	if err != nil || len(usage.GetSubnets()) == 0 {
		return nil
	}
	subnets := network.SubnetStatuses{}
	for _, s := range usage.GetSubnets() {
		if prefix, err := netip.ParsePrefix(s.GetPrefix()); err == nil {
			subnets[prefix] = network.SubnetStatus{IPsInUse: s.GetInUse(), DynamicIPsAvailable: s.GetAvailable()}
		}
	}
	return &network.Status{IPAM: network.IPAMStatus{Subnets: subnets}}
}

func (h *Handler) removeNetwork(w http.ResponseWriter, r *http.Request) error {
	shared, _, err := h.locateNetwork(r)
	if err != nil {
		return err
	}
	if shared == nil {
		return h.passThrough(w, r)
	}
	_, err = h.control.RemoveNetwork(r.Context(), &api.RemoveNetworkRequest{NetworkId: shared.Id})
	return noContent(w, err)
}

func (h *Handler) createNetwork(w http.ResponseWriter, r *http.Request) error {
	body, err := decode[network.CreateRequest](r)
	if err != nil {
		return err
	}
	if h.networkExists(r.Context(), body.Name) {
		return errorf(http.StatusConflict, "network with name %s already exists", body.Name)
	}
	if body.ConfigOnly || body.Scope != convert.SwarmScope && body.Driver != model.OverlayDriver {
		return h.passThrough(w, r)
	}
	spec, err := convert.ParseNetworkSpec(body)
	if err != nil {
		return err
	}
	resp, err := h.control.CreateNetwork(r.Context(), &api.CreateNetworkRequest{Spec: spec})
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusCreated, network.CreateResponse{ID: resp.GetNetwork().GetId(), Warning: strings.Join(model.NetworkWarnings(spec), "; ")})
}

// networkExists reports whether a name is taken in either source. It skips an unavailable one.
func (h *Handler) networkExists(ctx context.Context, name string) bool {
	if n, err := h.engineNetwork(ctx, name, nil); err == nil && n.value.Name == name && n.value.Scope != convert.SwarmScope {
		return true
	}
	shared, err := h.selectNetworks(ctx, selector{names: []string{name}})
	return err == nil && len(shared) > 0
}
