package compose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/api"
	"skep/internal/state"
)

// Exposure is isolation that a stack file asks for and that docker stack deploy does not provide.
type Exposure struct {
	Source Position
	// Message says what is exposed, and Consent which edit of the file asks for that.
	Message, Consent string
	ports            []portID // none if the exposure is the service's network
}

func (e Exposure) String() string {
	return fmt.Sprintf("ISOLATION IS LOST: %s; 'swarmctl up' keeps it (%s)", e.Message, e.Source)
}

// IsNew reports whether a service with the given spec, which may be nil, is not exposed in this way yet.
func (e Exposure) IsNew(current *api.ServiceSpec) bool {
	if len(e.ports) == 0 {
		return current == nil || state.IsProject(current)
	}
	open := map[portID]bool{}
	for _, p := range current.GetEndpoint().GetPorts() {
		open[portID{p.PublishedPort, p.TargetPort, strings.ToLower(p.Protocol.String())}] = true
	}
	return slices.ContainsFunc(e.ports, func(p portID) bool { return !open[p] })
}

// portID identifies an entry of ports, whatever its address and mode.
type portID struct {
	published, target uint32
	protocol          string
}

func idOf(p types.ServicePortConfig) portID {
	return portID{p.Published, p.Target, cmp.Or(p.Protocol, "tcp")}
}

// reach says who can connect to a port that is bound to an address.
type reach int

const (
	everyAddress reach = iota
	loopbackOnly
	oneAddress
)

func reachOf(address string) reach {
	ip, _ := netip.ParseAddr(strings.Trim(address, "[]"))
	switch ip = ip.Unmap(); {
	case address == "" || ip.IsUnspecified():
		return everyAddress
	case ip.IsLoopback():
		return loopbackOnly
	}
	return oneAddress
}

// portExposure describes the effect of ignoring a port's address. It returns nil if there is none.
func (d *document) portExposure(key, address string, first types.ServicePortConfig) *Exposure {
	if reachOf(address) == everyAddress {
		return nil
	}
	return &Exposure{
		Source: d.at(key), Consent: "remove the address from the port",
		Message: fmt.Sprintf("port %d opens on all addresses, not only on %.80s", cmp.Or(first.Published, first.Target), address),
	}
}

// takeNetworkMode removes network_mode, which docker stack deploy ignores, from a service.
func (d *document) takeNetworkMode(service mapping, name string) {
	key, mode := "services."+name+".network_mode", text(service["network_mode"])
	delete(service, "network_mode")
	extras := d.extrasOf(name)
	extras.network = nil
	const consent = "remove network_mode"
	switch {
	case mode == "none":
		extras.network = &Exposure{Source: d.at(key), Consent: consent, Message: "network_mode: none is ignored, so the service gets a network"}
	case strings.Contains(mode, ":"):
		extras.network = &Exposure{
			Source: d.at(key), Consent: consent,
			Message: fmt.Sprintf("network_mode: %.80s is ignored, so traffic does not pass through that container", mode),
		}
	case mode == "host":
		d.warnf(d.at(key), "ignored: attach the service to an external network named host, or deploy with --compose")
	default:
		d.warnf(d.at(key), "ignored: the service joins the stack's overlay networks; choose them with networks")
	}
}

// exposures returns the isolation that the merged service loses.
func (s serviceBuilder) exposures() []Exposure {
	var found []*Exposure
	if s.extras.network != nil {
		found = append(found, s.extras.network)
	}
	for _, p := range s.Ports {
		if e := s.extras.bound[idOf(p)]; e != nil {
			if e.ports = append(e.ports, idOf(p)); len(e.ports) == 1 {
				found = append(found, e)
			}
		}
	}
	var out []Exposure
	for _, e := range found {
		out = append(out, *e)
	}
	return out
}
