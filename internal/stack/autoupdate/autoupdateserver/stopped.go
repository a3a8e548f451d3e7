package autoupdateserver

import (
	"slices"

	"skep/api"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/health/status"
	"skep/internal/service/depends"
	"skep/internal/service/stopdelay"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file has the rows of the table about services that the user has stopped. An update leaves such a service stopped. If
// the service uses the updated tag, it gets the new image too, so that it never starts an older version than the others.

func isStopped(svc *api.Service) bool {
	return state.StackStopped(svc.GetSpec()) && !status.ScaledToZero(svc.GetSpec())
}

func isStoppedText(svc *api.Service) string { return "service " + store.NameOf(svc) + " is stopped" }

// nothingRunsImage blocks an update whose image no running service would test.
func (t turn) nothingRunsImage() string {
	order := depends.Of(t.snapshot, t.record.Stack)
	keepsRunning := func(svc *api.Service) bool {
		isIdle := state.StackStopped(svc.GetSpec()) || status.ScaledToZero(svc.GetSpec())
		runsOnce := model.Job(svc.GetSpec()) || order.AwaitsCompletionOf(store.NameOf(svc))
		return !isIdle && !runsOnce
	}
	i := slices.IndexFunc(t.services, isStopped)
	if i < 0 || slices.ContainsFunc(t.services, keepsRunning) {
		return ""
	}
	return isStoppedText(t.services[i])
}

// stoppedWriter blocks an update of a stopped service that has data. For example, a stopped database would first run the new
// image at a later start, and could convert its volume without a backup or an undo.
func (t turn) stoppedWriter() string {
	for _, svc := range t.services {
		if isStopped(svc) && claims.WritesLastingData(svc, claims.FirstTask(svc)) {
			return isStoppedText(svc) + ", and would run the new image on its data unchecked"
		}
	}
	return ""
}

// stoppedDependency blocks an update that would start a service whose dependency is stopped. In a stack with data, an update
// also restarts the sites that keep their images.
func (t turn) stoppedDependency() string {
	order, restartsSites := depends.Of(t.snapshot, t.record.Stack), coverage.HasData(t.snapshot, t.record.Stack)
	for _, svc := range lookup.ServicesOf(t.snapshot, t.record.Stack) {
		isUpdated := slices.Contains(t.serviceNames(), store.NameOf(svc))
		isRestarted := restartsSites && stopdelay.RoutedByTraefik(svc.GetSpec().GetAnnotations().GetLabels())
		if isStopped(svc) || !isUpdated && !isRestarted {
			continue
		}
		for _, name := range order.Needed(store.NameOf(svc)) {
			needed, _ := t.snapshot.Services.Named(name)
			if isStopped(needed) {
				return isStoppedText(needed) + ", and " + store.NameOf(svc) + " depends on it"
			}
		}
	}
	return ""
}
