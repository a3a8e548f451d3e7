package sitecheck

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/routing"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/swarmds"
)

const (
	// A proxy is asked less often the longer it takes.
	minMarkerInterval, maxMarkerInterval = 50 * time.Millisecond, time.Second
	maxPendingChanges                    = 1000
)

// Markers asks the proxies of a site whether they use its new route, and stores the result as a [state.RouteCheck].
// The orchestrator stops the old task accordingly. All fields are required.
type Markers struct {
	Store *store.Store
	Ask   swarmds.Ask
	// Mixed reports whether the swarm has Docker managers, which give their proxies routes without markers.
	Mixed func() bool
	Log   *slog.Logger
}

// markerWatch is the check of one marker. A new leader begins it again.
type markerWatch struct {
	*site.Marker
	service *api.Service
	began   time.Time
	// probes is keyed by the ID of the proxy's task.
	probes map[string]*probe
}

// markerReply is what a proxy's node has replied. It has an answer for the marker, and perhaps one for the site.
type markerReply struct {
	probe   *probe
	answers []*skep.SiteAnswer
	err     error
}

// Run checks the markers until ctx is done. Only the leader runs it.
func (m *Markers) Run(ctx context.Context) error {
	_, changes := m.Store.SubscribeWhere(changesProjectTask, maxPendingChanges, store.KindKey(store.KindTask))
	defer changes.Close()
	var requests sync.WaitGroup
	defer requests.Wait()
	var watches map[string]*markerWatch
	replies := make(chan markerReply)
	for {
		snapshot := changes.Resync()
		watches = markerWatches(snapshot, watches)
		var again <-chan time.Time
		stored := m.record(ctx, snapshot, watches)
		if !stored || len(watches) > 0 {
			again = time.After(minMarkerInterval)
		}
		for _, w := range watches {
			m.askDue(ctx, snapshot, w, &requests, replies)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changes.Ready():
		case <-again:
		case r := <-replies:
			r.probe.note(r.answers, r.err, time.Now())
		}
	}
}

func changesProjectTask(c store.Change) bool {
	t, _ := c.New.(*api.Task)
	return state.InProject(t)
}

// markerWatches returns the watches of the markers that have no result yet, by task ID. It continues the earlier ones.
func markerWatches(s *store.Snapshot, earlier map[string]*markerWatch) map[string]*markerWatch {
	watches, now := map[string]*markerWatch{}, time.Now()
	for svc := range s.Services.All() {
		if !model.Updating(svc) || !state.IsProject(svc.GetSpec()) {
			continue
		}
		route := routing.Of(s, svc, now)
		marker := route.Marker
		if marker == nil || route.Kind == routing.Held || !needsCheck(marker) {
			continue
		}
		w := earlier[marker.Task.GetId()]
		if w == nil || w.Host != marker.Host {
			w = &markerWatch{began: now, probes: map[string]*probe{}}
		}
		w.Marker, w.service = marker, svc
		watches[marker.Task.GetId()] = w
	}
	return watches
}

func needsCheck(m *site.Marker) bool {
	released := !model.Wanted(m.Task.GetDesiredState()) && !state.Withdrawn(m.Task)
	if released {
		return false
	}
	result := state.RouteCheckOf(m.Task).For(m.Host).State
	return result == "" || result == state.RouteAwaited
}

func (w *markerWatch) probeOf(p site.Proxy) *probe {
	if w.probes[p.Task.GetId()] == nil {
		w.probes[p.Task.GetId()] = &probe{}
	}
	return w.probes[p.Task.GetId()]
}

// askDue sends the requests that are due. A proxy that hangs must not delay the others.
func (m *Markers) askDue(ctx context.Context, s *store.Snapshot, w *markerWatch, requests *sync.WaitGroup, replies chan<- markerReply) {
	waited := time.Since(w.began)
	for _, proxy := range w.Proxies {
		p := w.probeOf(proxy)
		if !p.due(min(max(waited/10, minMarkerInterval), maxMarkerInterval)) || m.Mixed() {
			continue
		}
		request := &skep.NodeRequestSites{
			ProxyTaskId: proxy.Task.GetId(), Timeout: durationpb.New(verdict.RequestTimeout), Requests: []*skep.SiteRequest{w.Request(proxy)},
		}
		// A proxy that ignores the site never gets its marker. That has to be known before the stop delay is over.
		if p.lacksMarker && !p.servesSite && waited > site.ProxyLag(s)/2 {
			request.Requests = append(request.Requests, w.SiteRequest(proxy))
		}
		if p.routed {
			request.Requests = []*skep.SiteRequest{w.UnknownHostRequest(proxy)}
		}
		p.askedAt, p.asking = time.Now(), true
		requests.Go(func() {
			limited, cancel := context.WithTimeout(ctx, nodeTimeout+verdict.RequestTimeout)
			defer cancel()
			reply, err := m.Ask(limited, proxy.Machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_RequestSites{RequestSites: request}})
			select {
			case replies <- markerReply{p, reply.GetSiteAnswers().GetAnswers(), err}:
			case <-ctx.Done():
			}
		})
	}
}

// result combines the probes of the proxies that run now.
func (w *markerWatch) result(s *store.Snapshot, now time.Time) state.RouteCheck {
	check := state.RouteCheck{Marker: w.Host, State: state.RouteShown}
	if w.Unasked {
		check.State = state.RouteHidden
	}
	for _, proxy := range w.Proxies {
		switch p := w.probeOf(proxy); p.state {
		case state.RouteShown:
		case state.RouteHidden:
			check.State = state.RouteHidden
			if p.stalledUntil.After(check.At) {
				check.At = p.stalledUntil
			}
		default:
			return w.awaiting(s, proxy, now)
		}
	}
	return check
}

// awaiting returns the result while a proxy has not shown the marker.
func (w *markerWatch) awaiting(s *store.Snapshot, proxy site.Proxy, now time.Time) state.RouteCheck {
	if w.belongsToUndo(s) {
		return state.RouteCheck{} // the answers may shorten the stop delay, but not extend it
	}
	name := fmt.Sprintf("proxy %s on node %s", proxy.Name(), state.NodeName(proxy.Machine.Engine))
	if now.Sub(w.began) >= verdict.RouteLimit {
		return state.RouteCheck{Marker: w.Host, State: state.RouteOverdue, Proxy: name, At: now.UTC()}
	}
	return state.RouteCheck{Marker: w.Host, State: state.RouteAwaited, Proxy: name}
}

// belongsToUndo reports whether the wait would delay the return from a failed or cancelled deploy. A switch to that
// deploy's own task does not: the undo stops that task, and keeps the old one.
func (w *markerWatch) belongsToUndo(s *store.Snapshot) bool {
	stack := w.service.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	isSwitch := model.Wanted(w.Task.GetDesiredState())
	delayed := func(d *skep.StackDeploy) bool {
		switch {
		case d.Stack != stack, d.Phase == skep.StackDeploy_ENDED:
			return false
		case isSwitch:
			return d.Undoes != "" && !w.Task.GetMeta().GetCreatedAt().AsTime().Before(d.StartedAt.AsTime())
		}
		return d.Undoes != "" || d.Phase == skep.StackDeploy_UNDOING
	}
	return model.RollingBack(w.service) || slices.ContainsFunc(collection.Deploys().All(s), delayed)
}

// record stores the results that have changed, and ends the waits for markers that are gone. It reports whether it could.
func (m *Markers) record(ctx context.Context, s *store.Snapshot, watches map[string]*markerWatch) bool {
	checks := map[string]state.RouteCheck{}
	for svc := range s.Services.All() {
		if !state.IsProject(svc.GetSpec()) {
			continue
		}
		for t := range s.TasksOf(svc.GetId()) {
			if state.RouteCheckOf(t).State == state.RouteAwaited {
				checks[t.GetId()] = state.RouteCheck{}
			}
		}
	}
	for id, w := range watches {
		checks[id] = w.result(s, time.Now())
		if m.Mixed() {
			checks[id] = state.RouteCheck{Marker: w.Host, State: state.RouteHidden}
		}
	}
	maps.DeleteFunc(checks, func(id string, check state.RouteCheck) bool {
		t, _ := s.Tasks.Get(id)
		return state.RouteCheckOf(t) == check
	})
	if len(checks) == 0 {
		return true
	}
	err := m.Store.Update(ctx, func(tx *store.Tx) error {
		for id, check := range checks {
			t, exists := tx.Tasks.Get(id)
			if !exists {
				continue
			}
			t = model.Shallow(t)
			state.SetRouteCheck(t, check)
			if err := tx.Update(t); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		m.Log.WarnContext(ctx, "failed to store whether the proxies use a new route", slog.Any("error", err))
	}
	return err == nil
}
