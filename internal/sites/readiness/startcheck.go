package readiness

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/internal/engine/olderengine"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// interval replaces Docker's five seconds between the checks of a starting task, which prolong every stop-first update.
const interval = time.Second

// maxFirstInterval limits the interval of a first start.
const maxFirstInterval = state.DefaultCheckInterval

// longPeriod keeps an engine from killing a task that is at work on data. The rules in rules.go enforce the default
// start period instead. The period ends with the first check that passes.
const longPeriod = 7 * 24 * time.Hour

// WithStartCheck returns t as its node gets it. It does not modify t.
func WithStartCheck(s *store.Snapshot, t *api.Task) *api.Task {
	t = withRetries(t)
	if t.GetSpec().GetContainer().GetHealthcheck() == nil || !state.InProject(t) {
		return t
	}
	sent := model.Shallow(t)
	sent.Spec = proto.CloneOf(t.Spec)
	check := sent.Spec.GetContainer().Healthcheck
	if needsInterval(s, t) {
		check.StartInterval = durationpb.New(startInterval(t))
	}
	if state.LeaderTimesCheck(t) {
		check.StartPeriod = durationpb.New(longPeriod)
	}
	return sent
}

// withRetries applies the retries that the orchestrator has chosen for t.
func withRetries(t *api.Task) *api.Task {
	retries := state.CheckRetries(t)
	if retries == 0 || t.GetSpec().GetContainer() == nil {
		return t
	}
	sent := model.Shallow(t)
	sent.Spec = proto.CloneOf(t.Spec)
	container := sent.Spec.GetContainer()
	if container.Healthcheck == nil {
		container.Healthcheck = &api.HealthConfig{} // the engine merges it with that of the image
	}
	container.Healthcheck.Retries = retries
	return sent
}

// needsInterval reports whether the engine of t knows start intervals, and neither the files nor the image set one.
func needsInterval(s *store.Snapshot, t *api.Task) bool {
	container := t.GetSpec().GetContainer()
	if container.GetHealthcheck().GetStartInterval().AsDuration() > 0 {
		return false
	}
	if node, _ := s.Nodes.Get(t.GetNodeId()); olderengine.MajorVersion(node) < olderengine.StartInterval {
		return false
	}
	revisions := revision.List(s, t.GetServiceAnnotations().GetLabels()[model.StackLabel])
	return revision.LacksStartInterval(revisions, container.GetImage(), t.GetMeta().GetCreatedAt().AsTime())
}

// startInterval returns the time between the checks of t while it starts. A database sets up new data with a temporary
// server, which passes a check but accepts no other service. Projects rely on their own interval to outlast it.
func startInterval(t *api.Task) time.Duration {
	if !state.FirstStart(t) {
		return interval
	}
	own := t.GetSpec().GetContainer().GetHealthcheck().GetInterval().AsDuration()
	return min(cmp.Or(own, maxFirstInterval), maxFirstInterval)
}
