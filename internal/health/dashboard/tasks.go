package dashboard

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/explain"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

const (
	maxNearMisses = 5
	// digestLen is how much of a digest is shown, in hexadecimal digits.
	digestLen = 7
)

func taskPath(id string) string { return "/tasks/" + id }

type taskRow struct {
	Name, Node                 link
	State                      badge
	ID, Since, Workload, Cause string
	// Repeats replaces a cause that the page has already stated.
	Repeats link
	// Digest tells apart the images that one tag has named.
	Digest string
	// Past is set for a task that has stopped.
	Past        bool
	CPU, Memory string
}

type taskTable struct {
	Rows  []taskRow
	Pager pager
	// Measured is set if a row has CPU and Memory.
	Measured bool
}

func newTaskTable(r request, tasks []*api.Task, redactors redactors) taskTable {
	tasks, pager := paginate(r, tasks, rowsPerPage)
	table, moves := taskTable{Pager: pager}, orchestrator.NewMoveReporter(r.snapshot, r.now)
	failures := earlierFailures(r.snapshot, tasks)
	for _, t := range tasks {
		row := newTaskRow(r.snapshot, t, moves, failures[t.GetId()], redactors.of(t.GetServiceId()))
		table.Rows = append(table.Rows, row)
	}
	return table
}

// earlierFailures returns [describe.EarlierFailures] for the slots of tasks.
func earlierFailures(s *store.Snapshot, tasks []*api.Task) map[string]string {
	history := map[*api.Task]bool{}
	for _, t := range tasks {
		if describe.YetToStart(t) && !history[t] {
			for other := range s.TasksInSlot(t.GetServiceId(), t.GetSlot()) {
				history[other] = true
			}
		}
	}
	return describe.EarlierFailures(maps.Keys(history))
}

func newTaskRow(
	s *store.Snapshot, t *api.Task, moves *orchestrator.MoveReporter, earlierFailure string, redactor redactor,
) taskRow {
	cause := model.TaskCause(t)
	if cause == "" && state.Moving(t) {
		cause = moves.On(t).GetReason()
	}
	n, _ := s.Nodes.Get(t.GetNodeId())
	_, digest, _ := strings.Cut(t.GetSpec().GetContainer().GetImage(), "@sha256:")
	return taskRow{
		ID: t.GetId(), Name: taskLink(s, t), Node: nodeLink(s, t.GetNodeId()), State: taskBadge(t, n),
		Since: timestamp(model.StateChangedAt(t)), Past: model.Terminal(t.GetStatus().GetState()),
		Workload: workload(t.GetSpec()), Digest: digest[:min(len(digest), digestLen)],
		Cause: redactor.message(cmp.Or(cause, earlierFailure)),
	}
}

// taskLink names a task, with its node's name in place of the ID if it is global.
func taskLink(s *store.Snapshot, t *api.Task) link {
	name := describe.TaskName(t)
	if n, ok := s.Nodes.Get(t.GetNodeId()); ok {
		name = strings.Replace(name, n.GetId(), nodeName(n), 1)
	}
	return link{clip(name, maxNameLen), taskPath(t.GetId())}
}

// taskBadge returns the state of a task on node n, which is nil if it has none.
func taskBadge(t *api.Task, n *api.Node) badge {
	switch reached := t.GetStatus().GetState(); {
	case reached == api.TaskState_FAILED, reached == api.TaskState_REJECTED:
		return badge{words(reached), toneBad}
	case model.Terminal(reached):
		return badge{words(reached), toneIdle}
	case t.GetNodeId() != "" && model.NodeLost(n):
		return badge{"unknown", toneWarning}
	case !model.Wanted(t.GetDesiredState()):
		return badge{"stopping", toneIdle}
	case state.Moving(t):
		return badge{"moving", toneBusy}
	case reached == api.TaskState_RUNNING:
		return badge{"running", toneGood}
	case t.GetStatus().GetErr() != "":
		return badge{words(reached), toneWarning}
	default:
		return badge{words(reached), toneBusy}
	}
}

type explanation struct {
	Task          link
	Verdict, Next string
	Exclusions    []string
	Nearest       []nearMiss
}

type nearMiss struct {
	Node  link
	Lacks string
	// Likewise lists the other nodes that lack the same.
	Likewise []link
}

func newExplanation(r request, e *skep.TaskExplanation, redactor redactor) explanation {
	t, _ := r.snapshot.Tasks.Get(e.TaskId)
	out := explanation{Task: taskLink(r.snapshot, t), Verdict: redactor.message(e.Verdict), Next: redactor.message(e.Next), Nearest: nearMisses(e.Nearest, redactor)}
	if len(out.Nearest) > 0 && strings.HasSuffix(out.Next, out.Nearest[0].Lacks) { // it only repeats the list
		out.Next = ""
	}
	for _, x := range e.Exclusions {
		out.Exclusions = append(out.Exclusions, redactor.message(x.Text))
	}
	return out
}

func nearMisses(misses []*skep.NearMiss, redactor redactor) []nearMiss {
	var out []nearMiss
	for _, m := range misses[:min(len(misses), maxNearMisses)] {
		node := link{clip(cmp.Or(m.Hostname, m.NodeId), maxNameLen), nodePath(m.NodeId)}
		lacks := redactor.message(strings.Join(m.Lacks, ", and "))
		if i := slices.IndexFunc(out, func(other nearMiss) bool { return other.Lacks == lacks }); i >= 0 {
			out[i].Likewise = append(out[i].Likewise, node)
		} else {
			out = append(out, nearMiss{Node: node, Lacks: lacks})
		}
	}
	return out
}

type taskDetail struct {
	taskRow
	Usage       usage
	Service     link
	Ports       []string
	Explanation explanation
	CheckOutput string
}

func (s *Server) taskPage(r request) page {
	t, ok := r.snapshot.Tasks.Get(r.PathValue("id"))
	if !ok {
		return notFound("task")
	}
	redactor := redactorOf(r.snapshot, t.GetServiceId())
	tasks, moves := []*api.Task{t}, orchestrator.NewMoveReporter(r.snapshot, r.now)
	d := taskDetail{
		taskRow: newTaskRow(r.snapshot, t, moves, earlierFailures(r.snapshot, tasks)[t.GetId()], redactor),
		Usage:   s.measure(r, t.GetServiceId(), tasks, redactor), Service: serviceLink(t),
		Ports:       portTexts(t.GetStatus().GetPortStatus().GetPorts()),
		Explanation: newExplanation(r, explain.New(r.now, r.snapshot).Task(t), redactor),
	}
	d.CheckOutput = s.checkOutput(r, "", t.GetId(), redactor)
	if strings.Contains(d.Explanation.Verdict, strings.TrimPrefix(d.Cause, describe.EarlierFailurePrefix)) {
		d.Cause = ""
	}
	return page{"task", d}
}

// serviceLink returns the service of a task. A network attachment has none.
func serviceLink(t *api.Task) link {
	if t.GetServiceId() == "" {
		return link{Text: model.RuntimeOf(t.GetSpec())}
	}
	return link{t.GetServiceAnnotations().GetName(), servicePath(t.GetServiceId())}
}
