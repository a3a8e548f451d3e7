package dashboard

import (
	"context"
	"fmt"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/describe"
)

const (
	// maxMeasuredTasks is the number of running tasks beyond which a service is not measured.
	maxMeasuredTasks = 250
	maxUsageNotes    = 5
)

// usage is the sum of what some tasks use. CPU and Memory are empty if none was measured.
type usage struct {
	CPU, Memory string
	// Notes say which tasks are missing from the sum, and why.
	Notes  []string
	byTask map[string]*skep.TaskStats
}

// measure returns the usage of those of a service's tasks that are running.
func (s *Server) measure(r request, serviceID string, tasks []*api.Task, redactor redactor) usage {
	selected, nodes, total := map[string]bool{}, map[string]bool{}, 0
	for _, t := range tasks {
		if measurable(t) {
			selected[t.GetId()], nodes[nodeLink(r.snapshot, t.GetNodeId()).Path] = true, true
		}
	}
	if serviceID == "" || len(selected) == 0 {
		return usage{}
	}
	for t := range r.snapshot.TasksOf(serviceID) {
		if measurable(t) {
			total++
		}
	}
	if total > maxMeasuredTasks {
		return usage{Notes: []string{fmt.Sprintf("over %d tasks; use 'swarmctl stats'", maxMeasuredTasks)}}
	}
	a := r.polls.usage.latest(r, func(ctx context.Context) (*skep.StatsResponse, error) {
		return skep.NewTunnelClient(s.cfg.Conn).Stats(ctx, &skep.StatsRequest{ServiceIds: []string{serviceID}})
	})
	if a.response == nil {
		return usage{Notes: []string{a.absence}}
	}
	u, sum := usage{byTask: map[string]*skep.TaskStats{}}, &skep.TaskStats{}
	for _, n := range a.response.SilentNodes {
		if node := nodeLink(r.snapshot, n.NodeId); nodes[node.Path] {
			u.Notes = append(u.Notes, "node "+node.Text+" did not answer: "+n.Reason)
		}
	}
	for _, t := range a.response.Tasks {
		switch {
		case !selected[t.TaskId]:
		case t.Error != "":
			u.Notes = append(u.Notes, t.Name+" was not measured: "+t.Error)
		default:
			u.byTask[t.TaskId] = t
			sum.CpuPercent += t.CpuPercent
			sum.MemoryBytes += t.MemoryBytes
		}
	}
	if len(u.byTask) > 0 {
		u.CPU, u.Memory = describe.CPU(sum), describe.Memory(sum)
	}
	notes, more := head(u.Notes, maxUsageNotes)
	for i, note := range notes {
		notes[i] = redactor.message(note)
	}
	if u.Notes = notes; more > 0 {
		u.Notes = append(u.Notes, fmt.Sprintf("%d more; see 'swarmctl stats'", more))
	}
	return u
}

func measurable(t *api.Task) bool {
	state := t.GetStatus().GetState()
	return state == api.TaskState_STARTING || state == api.TaskState_RUNNING
}

// addUsage fills in the CPU and memory columns.
func (t *taskTable) addUsage(u usage) {
	for i, row := range t.Rows {
		if stats, ok := u.byTask[row.ID]; ok {
			t.Rows[i].CPU, t.Rows[i].Memory, t.Measured = describe.CPU(stats), describe.Memory(stats), true
		}
	}
}
