package sitecheck

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/sites/sitehold"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/swarmds"
)

// Holds asks the proxies whether they apply each new hold of package sitehold, and deletes the holds that are over.
// All fields are required.
type Holds struct {
	Store *store.Store
	Ask   swarmds.Ask
	Log   *slog.Logger
}

// Run tends the holds until ctx is done. Only the leader runs it.
func (h *Holds) Run(ctx context.Context) error {
	_, changes := h.Store.SubscribeWhere(changesHold, maxPendingChanges, store.KindKey(store.KindResource))
	defer changes.Close()
	for {
		snapshot := changes.Resync()
		var again <-chan time.Time
		for _, hold := range collection.SiteHolds().All(snapshot) {
			if err := h.tend(ctx, snapshot, hold); err != nil && ctx.Err() == nil {
				h.Log.WarnContext(ctx, "failed to store the hold of a stack's visitors", slog.String("stack", hold.Stack), slog.Any("error", err))
			}
			again = time.After(followUp)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changes.Ready():
		case <-again:
		}
	}
}

func changesHold(c store.Change) bool {
	r, _ := c.New.(*api.Resource)
	return r.GetKind() == state.SiteHoldKind
}

func (h *Holds) tend(ctx context.Context, s *store.Snapshot, hold *skep.SiteHold) error {
	if isOver(s, hold) {
		return h.unlessChanged(ctx, hold, func(tx *store.Tx) error {
			_, err := collection.SiteHolds().Remove(tx, state.SiteHoldID(hold.Stack))
			return err
		})
	}
	if hold.Settled || hold.ReleasedAt != nil {
		return nil
	}
	unconfirmed := h.awaitProxies(ctx, hold)
	if err := ctx.Err(); err != nil {
		return err // the next leader asks again
	}
	return h.unlessChanged(ctx, hold, func(tx *store.Tx) error { return sitehold.Settle(tx, hold.Stack, hold.Id, unconfirmed) })
}

// isOver reports whether the slowest proxy has had the time to deliver the requests that waited, or the stack is gone.
func isOver(s *store.Snapshot, hold *skep.SiteHold) bool {
	if hold.ReleasedAt != nil {
		return time.Since(hold.ReleasedAt.AsTime()) > site.ProxyLag(s)+verdict.RouteLimit
	}
	for svc := range s.Services.All() {
		if svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] == hold.Stack {
			return false
		}
	}
	return true
}

func isCurrent(s *store.Snapshot, hold *skep.SiteHold) bool {
	stored, _ := collection.SiteHolds().Get(s, state.SiteHoldID(hold.Stack))
	return proto.Equal(stored, hold)
}

func (h *Holds) unlessChanged(ctx context.Context, hold *skep.SiteHold, write func(*store.Tx) error) error {
	return h.Store.Update(ctx, func(tx *store.Tx) error {
		if !isCurrent(tx.Snapshot, hold) {
			return nil
		}
		return write(tx)
	})
}

// awaitProxies returns the services whose proxies have not all shown the hold in time. The limit is short, because the
// other proxies already make their visitors wait.
func (h *Holds) awaitProxies(ctx context.Context, hold *skep.SiteHold) (unconfirmed []string) {
	ctx, cancel := context.WithTimeout(ctx, site.ProxyLag(h.Store.Read())+verdict.SilenceLimit)
	defer cancel()
	confirmed := make([]bool, len(hold.Services))
	var asking sync.WaitGroup
	for i, name := range hold.Services {
		asking.Go(func() { confirmed[i] = h.confirm(ctx, hold, name) })
	}
	asking.Wait()
	for i, name := range hold.Services {
		if !confirmed[i] {
			unconfirmed = append(unconfirmed, name)
		}
	}
	return unconfirmed
}

// confirm waits until every proxy of a service has shown the hold, and reports whether that has happened. A proxy that
// starts later gets the hold with its first routes.
func (h *Holds) confirm(ctx context.Context, hold *skep.SiteHold, service string) bool {
	for began := time.Now(); ; {
		s := h.Store.Read()
		svc, _ := s.Services.Named(service)
		if !isCurrent(s, hold) {
			return false
		}
		if !sitehold.Held(s, svc) {
			return true // it has no route
		}
		marker := site.HoldMarker(s, svc, hold)
		if marker == nil {
			return false
		}
		lacksHold := func(p site.Proxy) bool { return !h.shows(ctx, marker, p) }
		if !marker.Unasked && !slices.ContainsFunc(marker.Proxies, lacksHold) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(min(max(time.Since(began)/10, minMarkerInterval), maxMarkerInterval)):
		}
	}
}

// shows reports whether a proxy has the marker, and no catch-all router that could answer for the marker or an open gate.
func (h *Holds) shows(ctx context.Context, marker *site.Marker, proxy site.Proxy) bool {
	request := &skep.NodeRequestSites{
		ProxyTaskId: proxy.Task.GetId(), Timeout: durationpb.New(verdict.RequestTimeout),
		Requests: []*skep.SiteRequest{marker.Request(proxy), marker.LoopbackRequest(proxy)},
	}
	reply, err := h.Ask(ctx, proxy.Machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_RequestSites{RequestSites: request}})
	answers := reply.GetSiteAnswers().GetAnswers()
	if err != nil || len(answers) != len(request.Requests) {
		return false
	}
	marked, unrouted := answers[0], answers[1]
	if unrouted.GetFault() == skep.SiteFault_SITE_FAULT_TIMEOUT {
		return false
	}
	return verdict.FromMarker(marked) && !verdict.FromMarker(unrouted) && !verdict.PassesForwardAuth(unrouted)
}
