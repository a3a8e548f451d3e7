package dashboard

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/jobs/schedule"
	"skep/internal/state/pair"
	"skep/store"
)

// summary holds the results that need a scan of all tasks. It is immutable and shared by requests.
type summary struct {
	// expires is set if a status can change as time passes, without a new version.
	expires time.Time
	version uint64
	// services are grouped by stack, with the stacks in the worst state first.
	services []serviceStatus
	stacks   map[string]status.Stack
	// machines are sorted by state, worst first, and then by name.
	machines []pair.Machine
}

func (s *summary) validFor(snapshot *store.Snapshot) bool {
	return s.version == snapshot.Version() && (s.expires.IsZero() || time.Now().Before(s.expires))
}

type serviceStatus struct {
	service     *api.Service
	convergence *skep.ServiceConvergence
	// schedule is nil unless the service is a scheduled job.
	schedule *skep.JobSchedule
}

func (s serviceStatus) stack() string { return status.StackOf(s.service) }

// summarize returns the summary of a snapshot.
func (s *Server) summarize(snapshot *store.Snapshot) *summary {
	if cached := s.summary.Load(); cached != nil && cached.validFor(snapshot) {
		return cached
	}
	result, _, _ := s.summarizing.Do(strconv.FormatUint(snapshot.Version(), 10), func() (any, error) {
		fresh := newSummary(snapshot, s.cfg.Now())
		s.summary.Store(fresh)
		return fresh, nil
	})
	return result.(*summary)
}

func newSummary(snapshot *store.Snapshot, now time.Time) *summary {
	s := &summary{version: snapshot.Version()}
	services, statuses := slices.Collect(snapshot.Services.All()), map[string]*skep.ServiceConvergence{}
	for _, svc := range services {
		c := status.Listed(now, snapshot, svc)
		statuses[svc.GetId()] = c
		s.services = append(s.services, serviceStatus{service: svc, convergence: c, schedule: schedule.Report(snapshot, svc, now)})
		if status.Changing(svc, c) {
			s.expires = time.Now().Add(time.Second)
		}
	}
	s.stacks = status.Stacks(services, statuses)
	// A rollout does not reorder the list, so that rows stay in place while someone watches it.
	urgency := func(of serviceStatus) tone {
		return max(convergenceBadge(s.stacks[of.stack()].Worst).Tone, toneBusy)
	}
	slices.SortFunc(s.services, func(a, b serviceStatus) int {
		if a.stack() == b.stack() {
			return cmp.Compare(serviceName(a.service), serviceName(b.service))
		}
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(a.stack(), b.stack()))
	})
	s.machines = slices.Collect(pair.Machines(snapshot.Nodes.Get, snapshot.Nodes.All()))
	slices.SortFunc(s.machines, func(a, b pair.Machine) int {
		return cmp.Or(cmp.Compare(nodeBadge(b.Engine).Tone, nodeBadge(a.Engine).Tone),
			cmp.Compare(nodeName(a.Engine), nodeName(b.Engine)), cmp.Compare(a.Engine.GetId(), b.Engine.GetId()))
	})
	return s
}
