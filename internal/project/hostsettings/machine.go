package hostsettings

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// surveyInterval is how soon the leader notices that a device of a running task is gone.
	surveyInterval = 10 * time.Second
	// retryInterval applies while a task waits.
	retryInterval = time.Second
	// stepTimeout leaves an engine the time to fill a new volume from the image.
	stepTimeout = 5 * time.Minute
)

// machine does the Coordinator's work on one paired engine. A step has its own goroutine, and changes no field.
type machine struct {
	*Coordinator
	id string

	surveyed   []state.Need
	surveyedAt time.Time
	steps      *steps
}

func (m *machine) run(ctx context.Context, wake <-chan struct{}) {
	defer m.steps.goroutines.Wait()
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
			m.steps.allowRepeats()
		case <-due:
			m.steps.allowRepeats()
		case taskID := <-m.steps.ended:
			m.steps.end(taskID)
		case succeeded := <-m.steps.cleanupEnded:
			m.steps.endCleanup(succeeded)
		}
		due = nil
		if wait := m.pass(ctx); wait > 0 {
			due = time.After(wait)
		}
	}
}

func (m *machine) current() pair.Machine {
	s := m.Store.Read()
	n, _ := s.Nodes.Get(m.id)
	return pair.MachineOf(s.Nodes.Get, n)
}

// pass begins the next step of each task. It returns when to look again, or 0 if only a change can bring new work.
func (m *machine) pass(ctx context.Context) time.Duration {
	s, node := m.Store.Read(), m.current().Engine
	needs := needsToSurvey(s, node)
	if len(needs) == 0 || model.NodeLost(node) {
		return 0
	}
	var waiting []*api.Task
	for t := range s.TasksOn(m.id) {
		if awaitsSwarmd(t) {
			waiting = append(waiting, t)
			needs = append(needs, state.NeedsOf(t.GetSpec())...)
		}
	}
	slices.SortFunc(waiting, model.ByCreation)
	lacking, err := m.survey(ctx, state.NeedSetOf(needs).All(), slices.ContainsFunc(waiting, m.steps.mayBegin))
	for _, t := range waiting {
		if m.steps.mayBegin(t) {
			m.steps.begin(t, func() { m.advance(ctx, t, lacking, err) })
		}
	}
	if err == nil {
		m.cleanUp(ctx)
	}
	if len(waiting) > 0 {
		return retryInterval
	}
	return surveyInterval
}

// advance takes the next step of t, after a survey that has found some needs lacking or has failed.
func (m *machine) advance(ctx context.Context, t *api.Task, lacking []state.Need, surveyErr error) {
	missing := common(state.NeedsOf(t.GetSpec()), lacking)
	switch {
	case surveyErr != nil:
		m.noteFailure(ctx, t, surveyErr)
	case len(missing) > 0 && t.GetStatus().GetState() < api.TaskState_STARTING:
		m.noteObstacle(ctx, t, fmt.Sprintf("node %s lacks %s", state.NodeName(m.current().Engine), state.NeedsText(missing)))
	case !state.HasHostSettings(t.GetSpec()):
		m.limit(ctx, t)
	case state.HostSettingsOf(t.GetSpec()).NetworkOf != "":
		m.advanceClient(ctx, t)
	case yieldsAddress(m.Store.Read(), t, time.Now()):
		m.noteObstacle(ctx, t, "")
	default:
		m.recreate(ctx, t)
	}
}

// awaitsSwarmd reports whether t, which may be nil, is wanted, has its placeholder, and is not yet left to its engine.
func awaitsSwarmd(t *api.Task) bool {
	reached := t.GetStatus().GetState()
	prepared := state.AwaitsHostSettings(t) || reached == api.TaskState_READY || reached == api.TaskState_STARTING
	return prepared && state.BlockedByHostSettings(t) && model.Wanted(state.DesiredOnNode(t))
}

// survey asks for the needs that the machine lacks, and records them. Unless that is urgent or due, it does nothing.
func (m *machine) survey(ctx context.Context, needs []state.Need, urgent bool) ([]state.Need, error) {
	if !urgent && slices.Equal(needs, m.surveyed) && time.Since(m.surveyedAt) < surveyInterval {
		return nil, nil
	}
	lacking, err := survey(ctx, m.Ask, m.current(), needs)
	if err != nil {
		return nil, err
	}
	m.surveyed, m.surveyedAt = needs, time.Now()
	m.write(ctx, func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(m.id)
		for _, o := range recordNeeds(tx.Snapshot, n, needs, lacking) {
			if err := tx.Update(o); err != nil {
				return err
			}
		}
		return nil
	})
	return lacking, nil
}

// recreate has the node replace the placeholder of t.
func (m *machine) recreate(ctx context.Context, t *api.Task) {
	request, err := recreationOf(m.Store.Read(), t)
	if err != nil {
		m.edit(ctx, t, func(t *api.Task) { setState(t, api.TaskState_REJECTED, "preparing", err.Error()) })
		return
	}
	reply, err := send(ctx, m.Ask, m.current(), &skep.NodeHostRequest{Step: &skep.NodeHostRequest_Exchange{Exchange: request}}, stepTimeout)
	if err != nil {
		m.noteFailure(ctx, t, err)
		return
	}
	if taken := reply.GetNetworks(); len(taken) > 0 {
		m.reclaimAddress(ctx, t, taken[0])
		return
	}
	m.endPreparation(ctx, t, reply)
}

// limit has the node give the container of t its limits.
func (m *machine) limit(ctx context.Context, t *api.Task) {
	request := &skep.ContainerLimits{Name: containerName(t), TaskId: t.GetId(), Limits: state.LimitsText(t.GetSpec())}
	reply, err := send(ctx, m.Ask, m.current(), &skep.NodeHostRequest{Step: &skep.NodeHostRequest_Limit{Limit: request}}, stepTimeout)
	if err != nil {
		m.noteFailure(ctx, t, err)
		return
	}
	m.endPreparation(ctx, t, reply)
}

// endPreparation stores that t is ready, or that its engine has refused it.
func (m *machine) endPreparation(ctx context.Context, t *api.Task, reply *skep.NodeHostReply) {
	m.edit(ctx, t, func(t *api.Task) {
		if reply.GetRefusal() != "" {
			setState(t, api.TaskState_REJECTED, "preparing", reply.GetRefusal())
			return
		}
		setState(t, api.TaskState_READY, "prepared", "")
		if state.NetworkOwner(t) == "" {
			state.SetHostApplied(t)
		}
	})
}

// cleanUp tells the node which tasks there are, if that has changed. A task counts as live until its step has ended.
func (m *machine) cleanUp(ctx context.Context) {
	cleanup := &skep.HostCleanup{Live: m.steps.tasks()}
	for t := range m.Store.Read().TasksOn(m.id) {
		switch {
		case !state.HasHostSettings(t.GetSpec()), m.steps.inProgress[t.GetId()]:
		case model.Terminal(t.GetStatus().GetState()):
			cleanup.Ended = append(cleanup.Ended, t.GetId())
		default:
			cleanup.Live = append(cleanup.Live, t.GetId())
		}
	}
	slices.Sort(cleanup.Live)
	slices.Sort(cleanup.Ended)
	if !m.steps.mayCleanUp(cleanup) {
		return
	}
	m.steps.beginCleanup(cleanup, func() error {
		_, err := send(ctx, m.Ask, m.current(), &skep.NodeHostRequest{Step: &skep.NodeHostRequest_Cleanup{Cleanup: cleanup}}, stepTimeout)
		return err
	})
}

// edit changes the stored task, unless it has ended or been stopped meanwhile. change gets a copy with its own status.
func (m *machine) edit(ctx context.Context, seen *api.Task, change func(*api.Task)) {
	m.write(ctx, func(tx *store.Tx) error {
		stored, _ := tx.Tasks.Get(seen.GetId())
		if !awaitsSwarmd(stored) {
			return nil
		}
		t := model.Shallow(stored)
		t.Status = model.Shallow(t.Status)
		change(t)
		if t.Status.State != stored.Status.State {
			// The node's clock dates the other states, and may differ from the leader's.
			waited := max(tx.Now().Sub(model.StateChangedAt(stored)), 0)
			t.Status.Timestamp = timestamppb.New(stored.Status.GetTimestamp().AsTime().Add(waited))
			t.Status.AppliedAt = timestamppb.New(tx.Now())
		}
		if proto.Equal(t, stored) {
			return nil
		}
		return tx.Update(t)
	})
}

func setState(t *api.Task, to api.TaskState, message, failure string) {
	t.Status.State, t.Status.Message, t.Status.Err = to, message, failure
}

// noteObstacle stores why t waits.
func (m *machine) noteObstacle(ctx context.Context, t *api.Task, obstacle string) {
	m.edit(ctx, t, func(t *api.Task) { t.Status.Err = obstacle })
}

// noteFailure stores why the node could not be asked. The step is repeated.
func (m *machine) noteFailure(ctx context.Context, t *api.Task, err error) {
	current := m.current()
	node := state.NodeName(current.Engine)
	settings := "host settings"
	if !state.HasHostSettings(t.GetSpec()) {
		settings = "limits"
	}
	if model.NodeLost(current.Swarmd) {
		m.noteObstacle(ctx, t, "swarmd on node "+node+" is down, and the task cannot get its "+settings+" without it")
		return
	}
	m.noteObstacle(ctx, t, fmt.Sprintf("swarmd on node %s has not applied its %s: %.500s", node, settings, err))
}
