package keptfiles

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/inventory"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

const (
	retryInterval = 500 * time.Millisecond
	// requestTimeout leaves a busy engine time. A request to a swarmd that is down fails much sooner.
	requestTimeout = 2 * time.Minute
	// failureLimit is how long a task waits, beyond its grace period, while swarmd answers that the hand-over has failed.
	failureLimit = time.Minute
)

// Coordinator has the files handed over to the tasks that wait for them. All fields are required.
type Coordinator struct {
	Store *store.Store
	Ask   swarmds.Ask
	Log   *slog.Logger
}

// Run works until ctx is done. Only the leader runs it.
func (co *Coordinator) Run(ctx context.Context) error {
	isDue := func(c store.Change) bool {
		t, _ := c.New.(*api.Task)
		return state.DueForFiles(t)
	}
	followMachines(ctx, co.Store, isDue, co.follow)
	return nil
}

// machine does the Coordinator's work on one engine.
type machine struct {
	*Coordinator
	id string
	// dueSince has the time of the first request for each task that waits, by task ID.
	dueSince map[string]time.Time
}

func (co *Coordinator) follow(ctx context.Context, nodeID string, wake <-chan struct{}) {
	m := &machine{Coordinator: co, id: nodeID, dueSince: map[string]time.Time{}}
	repeat(ctx, wake, retryInterval, m.pass)
}

// pass decides for the tasks that are due, and reports whether none is left.
func (m *machine) pass(ctx context.Context) (done bool) {
	s := m.Store.Read()
	due := m.dueTasks(s)
	decided := map[string]state.KeptFiles{}
	request := &skep.NodeHandOverFiles{}
	var asked []*api.Task
	for _, t := range due {
		handOver, sources := handOverFor(s, t)
		if handOver == nil || slices.ContainsFunc(sources, servesMeanwhile) {
			decided[t.GetId()] = state.KeptFiles{State: state.FilesNotNeeded}
			continue
		}
		asked = append(asked, t)
		request.HandOvers = append(request.HandOvers, handOver)
	}
	results, err := m.ask(ctx, s, request)
	// An engine that has gone meanwhile explains a failure, and could not start the task anyway.
	current := machineOf(m.Store.Read(), m.id)
	for i, t := range asked {
		var files state.KeptFiles
		var limit time.Duration
		if err != nil {
			files, limit = leftBehind("swarmd did not answer: "+err.Error()), inventory.PatienceWith(current)
		} else {
			files, limit = filesAfter(results[i]), failureLimit+model.StopGrace(t.GetSpec())
		}
		hasWaitedEnough := takesTasks(current) && time.Since(m.dueSince[t.GetId()]) >= limit
		if files.State != state.FilesLeftBehind || hasWaitedEnough {
			decided[t.GetId()] = files
		}
	}
	return m.store(ctx, decided) && len(decided) == len(due)
}

// dueTasks returns the tasks that wait for nothing but their files, and notes since when they do.
func (m *machine) dueTasks(s *store.Snapshot) (due []*api.Task) {
	before := maps.Clone(m.dueSince)
	clear(m.dueSince)
	if !takesTasks(machineOf(s, m.id)) {
		return nil
	}
	for t := range s.TasksOn(m.id) {
		if !state.DueForFiles(t) {
			continue
		}
		due = append(due, t)
		since, known := before[t.GetId()]
		if !known {
			since = time.Now()
		}
		m.dueSince[t.GetId()] = since
	}
	return due
}

// servesMeanwhile reports whether t is to run until its replacement does, as in a start-first update.
func servesMeanwhile(t *api.Task) bool {
	runs := model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
	return runs && state.Outgoing(t)
}

func (m *machine) ask(ctx context.Context, s *store.Snapshot, request *skep.NodeHandOverFiles) ([]*skep.FileHandOverResult, error) {
	if len(request.HandOvers) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reply, err := m.Ask(ctx, machineOf(s, m.id), &skep.ManagerMessage{Message: &skep.ManagerMessage_HandOverFiles{HandOverFiles: request}})
	if err != nil {
		return nil, err
	}
	results := reply.GetHandedOverFiles().GetResults()
	if len(results) != len(request.HandOvers) {
		return nil, model.Errorf(model.Unknown, "its reply is invalid")
	}
	return results, nil
}

// filesAfter returns what to store if result is the last one.
func filesAfter(result *skep.FileHandOverResult) state.KeptFiles {
	switch result.GetOutcome() {
	case skep.FileHandOverResult_RECEIVED:
		return state.KeptFiles{State: state.FilesReceived}
	case skep.FileHandOverResult_NOT_NEEDED:
		return state.KeptFiles{State: state.FilesNotNeeded}
	case skep.FileHandOverResult_GONE:
		return state.KeptFiles{State: state.FilesGone}
	case skep.FileHandOverResult_UNSUPPORTED:
		return state.KeptFiles{State: state.FilesUnsupported, Reason: abridged(result.GetReason())}
	default:
		return leftBehind(result.GetReason())
	}
}

func leftBehind(reason string) state.KeptFiles {
	return state.KeptFiles{State: state.FilesLeftBehind, Reason: abridged(reason)}
}

func abridged(reason string) string { return strings.ToValidUTF8(fmt.Sprintf("%.300s", reason), "") }

// store records the outcomes by task ID, which lets those tasks start. It reports whether it has.
func (m *machine) store(ctx context.Context, decided map[string]state.KeptFiles) bool {
	if len(decided) == 0 {
		return true
	}
	err := m.Store.Update(ctx, func(tx *store.Tx) error {
		for _, id := range slices.Sorted(maps.Keys(decided)) {
			t, _ := tx.Tasks.Get(id)
			if !state.AwaitsFiles(t) {
				continue
			}
			t = model.Shallow(t)
			state.SetKeptFiles(t, decided[id])
			if err := tx.Update(t); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		m.Log.WarnContext(ctx, "failed to store that tasks have their files; retrying", slog.String("node.id", m.id), slog.Any("error", err))
	}
	return err == nil
}
