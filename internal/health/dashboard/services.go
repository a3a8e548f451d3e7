package dashboard

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/explain"
	"skep/internal/jobs/schedule"
	"skep/internal/service/describe"
	"skep/model"
)

const (
	maxPorts        = 20
	maxExplanations = 5
)

func servicePath(id string) string { return "/services/" + id }

type serviceRow struct {
	Name                       link
	State                      badge
	Workload, Replicas, Reason string
	// Done of Desired slots run the current spec or have completed.
	Done, Desired uint64
	Schedule      *jobSchedule
}

func newServiceRow(s serviceStatus, redactor redactor) serviceRow {
	c := s.convergence
	row := serviceRow{
		Name: link{serviceName(s.service), servicePath(s.service.GetId())}, State: convergenceBadge(c),
		Workload: workload(s.service.GetSpec().GetTask()), Replicas: describe.Replicas(c), Reason: redactor.message(c.Reason),
		Done: doneSlots(s), Desired: c.Desired,
	}
	if s.schedule != nil && !c.Stopped {
		row.State, row.Schedule = scheduleBadge(s.schedule), newJobSchedule(s.schedule, redactor)
	}
	return row
}

func doneSlots(s serviceStatus) uint64 {
	if model.Job(s.service.GetSpec()) {
		return s.convergence.Completed
	}
	return s.convergence.UpToDate + s.convergence.Restarting + s.convergence.Completed
}

func convergenceBadge(c *skep.ServiceConvergence) badge {
	if c.Stopped {
		return badge{"stopped", toneIdle}
	}
	if c.Down {
		return badge{"down", toneBad}
	}
	state := c.State
	switch state {
	case skep.ServiceConvergence_CONVERGED:
		return badge{words(state), toneGood}
	case skep.ServiceConvergence_STALLED, skep.ServiceConvergence_UNKNOWN:
		return badge{words(state), toneWarning}
	case skep.ServiceConvergence_FAILED:
		return badge{words(state), toneBad}
	}
	return badge{words(state), toneBusy}
}

// stackGroup is a stack with some of its services. Services outside any stack have an empty Name.
type stackGroup struct {
	Name             link
	State            badge
	Converged, Total int
	Services         []serviceRow
}

// stackGroups groups services, which are in the order of summary.services.
func stackGroups(summary *summary, services []serviceStatus, redactors redactors) []stackGroup {
	var groups []stackGroup
	for i, s := range services {
		if i == 0 || s.stack() != services[i-1].stack() {
			stack := summary.stacks[s.stack()]
			groups = append(groups, stackGroup{
				Name: stackLink(s.stack()), State: convergenceBadge(stack.Worst),
				Converged: stack.Converged, Total: stack.Services,
			})
		}
		group := &groups[len(groups)-1]
		group.Services = append(group.Services, newServiceRow(s, redactors.of(s.service.GetId())))
	}
	return groups
}

type serviceList struct {
	Stacks []stackGroup
	Pager  pager
}

func (s *Server) servicesPage(r request) page {
	summary := s.summarize(r.snapshot)
	services, pager := paginate(r, summary.services, rowsPerPage)
	return page{"services", serviceList{stackGroups(summary, services, newRedactors(r.snapshot)), pager}}
}

type serviceDetail struct {
	serviceRow
	ID, Mode, Verdict, Next string
	CheckOutput, Deadline   string
	// NextTry is when the first task that waits for its restart delay starts.
	NextTry          string
	Stack            link
	Restarts         uint64
	Usage            usage
	Settings         []setting
	Job              bool
	Update           *updateStatus
	Ports            []string
	Labels           labelList
	Explanations     []explanation
	MoreExplanations int
	LeftOut          []nearMiss
	Tasks            taskTable
}

type updateStatus struct{ State, Message, Started string }

func (s *Server) servicePage(r request) page {
	svc, ok := r.snapshot.Services.Get(r.PathValue("id"))
	if !ok {
		if svc, ok = r.snapshot.Services.Named(r.PathValue("id")); !ok {
			return notFound("service")
		}
	}
	redactors := newRedactors(r.snapshot)
	e, redactor := explain.New(r.now, r.snapshot).Service(svc), redactors.of(svc.GetId())
	status := serviceStatus{svc, e.Convergence, schedule.Report(r.snapshot, svc, r.now)}
	d := serviceDetail{
		serviceRow: newServiceRow(status, redactor),
		ID:         svc.GetId(), Stack: stackLink(status.stack()), Mode: model.ModeName(svc.GetSpec()),
		Job: model.Job(svc.GetSpec()), Restarts: e.Convergence.Restarts, Settings: settings(r.snapshot, svc, redactor),
		Verdict: e.Verdict, Next: redactor.message(e.Next), Ports: portTexts(svc.GetEndpoint().GetPorts()),
		Labels: redactor.labels(svc.GetSpec().GetAnnotations().GetLabels()), LeftOut: nearMisses(e.LeftOut, redactor),
	}
	if u := svc.GetUpdateStatus(); u.GetStartedAt() != nil {
		d.Update = &updateStatus{words(u.GetState()), redactor.message(u.GetMessage()), timestamp(u.GetStartedAt().AsTime())}
		if strings.Contains(d.Reason, d.Update.Message) {
			d.Update.Message = ""
		}
	}
	d.addExplanations(r, e, redactor)
	tasks := slices.Collect(r.snapshot.TasksOf(svc.GetId()))
	slices.SortFunc(tasks, bySlot)
	d.Tasks, d.Usage = newTaskTable(r, tasks, redactors), s.measure(r, svc.GetId(), tasks, redactor)
	d.Tasks.addUsage(d.Usage)
	d.Tasks.omitRepeatedCauses(d.Reason)
	if d.Schedule != nil {
		d.Schedule.omitRepeatedCauses(d.Reason)
	}
	d.CheckOutput = s.checkOutput(r, svc.GetId(), "", redactor)
	if wait := e.Convergence.Wait; wait != nil {
		d.Reason = cmp.Or(d.Reason, redactor.message(wait.Text))
		if wait.Deadline.AsTime().After(r.now) {
			d.Deadline = timestamp(wait.Deadline.AsTime())
		}
	}
	return page{"service", d}
}

// bySlot orders the tasks of a service by slot, or by node in the global modes, and then newest first.
func bySlot(a, b *api.Task) int {
	if a.Slot != b.Slot {
		return cmp.Compare(a.Slot, b.Slot)
	}
	if a.Slot == 0 && a.NodeId != b.NodeId {
		return cmp.Compare(a.NodeId, b.NodeId)
	}
	return model.ByCreation(b, a)
}

func portTexts(ports []*api.PortConfig) []string {
	var texts []string
	for _, p := range ports[:min(len(ports), maxPorts)] {
		texts = append(texts, model.PortText(p))
	}
	if len(ports) > maxPorts {
		texts = append(texts, "…")
	}
	return slices.Compact(texts) // an engine reports a port for IPv4 and again for IPv6
}
