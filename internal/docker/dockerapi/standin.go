package dockerapi

import (
	"context"
	"net"
	"os"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/sites/routing"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/store"
)

// Traefik drops the routers of a service without a task, and a request that it retries never sees new servers. So it
// is told of a stand-in: a copy of the service with one task, whose address leads to whichever task starts next.
// Traefik merges the servers of the two.

// standInSuffix follows the ID of the service. It cannot occur in a name.
const standInSuffix = "+stand-in"

func standInFor(svc *api.Service) *api.Service {
	standIn := proto.CloneOf(svc)
	standIn.Id += standInSuffix
	routing.Labels(standIn.Spec.Annotations.Labels).OnlyHTTP()
	return standIn
}

func (h *Handler) standInForNextTask(svc *api.Service) *api.Service {
	standIn := standInFor(svc)
	if !h.balancesVirtualIP(svc) {
		routing.Labels(standIn.Spec.Annotations.Labels).DialName(tasksName(svc))
	}
	return standIn
}

// standInTask has the virtual IPs of svc. Traefik demands an address even if it dials a name, or nothing.
func standInTask(s *store.Snapshot, svc *api.Service) *api.Task {
	t := &api.Task{Id: svc.Id + standInSuffix, ServiceId: svc.Id + standInSuffix}
	for _, network := range site.NetworkProvider(s, svc).GetSpec().GetTask().GetNetworks() {
		address := "255.255.255.255/32"
		for _, ip := range svc.GetEndpoint().GetVirtualIps() {
			if ip.GetNetworkId() == network.GetTarget() {
				address = ip.GetAddr()
			}
		}
		t.Networks = append(t.Networks, &api.NetworkAttachment{Network: &api.Network{Id: network.GetTarget()}, Addresses: []string{address}})
	}
	return t
}

// balancesVirtualIP reports whether a proxy on this host reaches svc through a virtual IP, which needs IPVS or
// the nftables backend.
func (h *Handler) balancesVirtualIP(svc *api.Service) bool {
	return h.balances() && len(svc.GetEndpoint().GetVirtualIps()) > 0
}

func hasIPVS() bool {
	_, err := os.Stat("/proc/net/ip_vs")
	return err == nil
}

// tasksName returns the name that Docker resolves to the started tasks of svc, or of the service whose network it uses.
func tasksName(svc *api.Service) string { return "tasks." + state.NetworkGroup(svc.GetSpec()) + "." }

const (
	// resolverTimeout exceeds the time in which the waiting route has to resolve a name and connect.
	resolverTimeout = 500 * time.Millisecond
	resolverRecheck = time.Minute
)

// hostResolver finds out whether the host's resolver answers for names that do not exist. Docker passes [tasksName] on
// to it while there is no task, so it would send the waiting visitors to a stranger.
type hostResolver struct {
	lookup func(ctx context.Context, name string) ([]string, error)
	last   atomic.Pointer[resolverFinding]
}

type resolverFinding struct {
	at      time.Time
	invents bool
}

func newHostResolver() *hostResolver { return &hostResolver{lookup: net.DefaultResolver.LookupHost} }

func (r *hostResolver) invents(ctx context.Context, name string) bool {
	if last := r.last.Load(); last != nil && time.Since(last.at) < resolverRecheck {
		return last.invents
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resolverTimeout)
	defer cancel()
	_, err := r.lookup(ctx, name)
	r.last.Store(&resolverFinding{at: time.Now(), invents: err == nil})
	return err == nil
}

// reachesNextTask reports whether a stand-in for svc leads to its next task, and nowhere else.
func (h *Handler) reachesNextTask(ctx context.Context, svc *api.Service) bool {
	return h.balancesVirtualIP(svc) || !h.resolver.invents(ctx, tasksName(svc))
}
