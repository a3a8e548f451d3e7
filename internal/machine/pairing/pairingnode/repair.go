package pairingnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
)

const (
	// attemptTimeout bounds one attempt to repair all containers.
	attemptTimeout = 5 * time.Minute
	// repairStepTimeout bounds one step of a repair, so that a container that hangs cannot keep the engine from joining.
	repairStepTimeout = 15 * time.Second
	// repairAttempts limits the attempts after one leave, because a container's address may be taken for good.
	repairAttempts = 5
)

// Repair takes an engine out of its swarm, and undoes what that does to the containers that are no tasks: the engine
// forgets the DNS names of all of them, and disconnects them from each local network that is attachable.
//
// All exported fields are required. Calls must not overlap.
type Repair struct {
	Engine *localengine.Engine
	// Edit calls edit with the stored record, and saves it if edit returns true.
	Edit func(edit func(*PendingRepair) bool) error
	Log  *slog.Logger

	// pending is nil until it has been read. It is also kept here, because the disk may be full.
	pending *PendingRepair
}

// PendingRepair is stored from just before an engine leaves until its containers are repaired. The zero value is none.
type PendingRepair struct {
	Began time.Time `json:"began"`
	// Endpoints lists those that may have to be restored, in that order.
	Endpoints []SavedEndpoint `json:"endpoints,omitempty"`
	// Failures counts the attempts that have failed.
	Failures int `json:"failures,omitempty"`
}

// Leave takes the engine out of its swarm, provided that it is still the node nodeID, and repairs its containers.
// It returns what the operator has to do for them.
func (r *Repair) Leave(ctx context.Context, nodeID string) (advice []string, _ error) {
	m, err := QueryMembership(ctx, r.Engine)
	if unfinished, found := errors.AsType[unfinishedError](err); found && unfinished.membership.hasCertificateOf(nodeID) {
		m, err = unfinished.membership, nil
		m.NodeID = nodeID
	}
	if err != nil {
		return nil, err
	}
	if nodeID == "" || m.NodeID != nodeID {
		return r.beforeJoin(ctx, m), nil // an earlier leave may have been interrupted
	}
	if err := r.recordAndLeave(ctx); err != nil {
		return nil, errors.Join(err, m.certificates().forget())
	}
	advice = r.attempt(ctx)
	return advice, m.certificates().forget()
}

// recordAndLeave keeps the record after a failure, because the engine may still leave.
func (r *Repair) recordAndLeave(ctx context.Context) error {
	endpoints, err := attachableEndpoints(ctx, r.Engine)
	if err != nil {
		return fmt.Errorf("read the networks of its containers: %w", err)
	}
	if earlier := r.load(ctx); earlier.Failures > 0 {
		endpoints = append(endpoints, earlier.Endpoints...)
	}
	r.store(ctx, PendingRepair{Began: time.Now(), Endpoints: endpoints})
	_, err = r.Engine.Docker(ctx).SwarmLeave(ctx, client.SwarmLeaveOptions{})
	return err
}

// awaitsLeave reports whether swarmd has asked the engine to leave, and has not seen it out of the swarm since.
func (r *Repair) awaitsLeave(ctx context.Context) bool {
	pending := r.load(ctx)
	return !pending.Began.IsZero() && pending.Failures == 0
}

// Resume finishes a repair that was interrupted. It needs no manager.
func (r *Repair) Resume(ctx context.Context) {
	if r.load(ctx).Began.IsZero() {
		return
	}
	if m, err := QueryMembership(ctx, r.Engine); err == nil { // otherwise [Link] finishes it
		r.beforeJoin(ctx, m)
	}
}

// beforeJoin makes the first attempt if the engine has left. It is the only one that can restore the DNS names.
func (r *Repair) beforeJoin(ctx context.Context, m Membership) (advice []string) {
	if m.Joined || !r.awaitsLeave(ctx) {
		return nil
	}
	// An engine reports that it has left before it disconnects the containers. It refuses a second leave only after that.
	limited, cancel := context.WithTimeout(ctx, repairStepTimeout)
	defer cancel()
	_, _ = r.Engine.Docker(ctx).SwarmLeave(limited, client.SwarmLeaveOptions{})
	return r.attempt(ctx)
}

// whilePaired repeats an attempt that has failed, or forgets a leave that has not happened.
func (r *Repair) whilePaired(ctx context.Context) {
	switch pending := r.load(ctx); {
	case pending.Began.IsZero():
	case pending.Failures > 0:
		r.attempt(ctx)
	case time.Since(pending.Began) > attemptTimeout:
		r.store(ctx, PendingRepair{})
	}
}

// attempt repairs what it can, records what is left, and returns and logs what the operator has to do.
func (r *Repair) attempt(ctx context.Context) []string {
	ctx = context.WithoutCancel(ctx) // an interruption would leave a container without its name or its network
	pending := r.load(ctx)
	isFirst := pending.Failures == 0
	failed, advice := restoreEndpoints(ctx, r.Engine, pending.Endpoints)
	nameAdvice := restoreNames(ctx, r.Engine, isFirst)
	advice = append(advice, nameAdvice...)
	if isFirst {
		for _, text := range advice {
			r.Log.WarnContext(ctx, "a container needs attention after its Docker Engine has left the swarm", slog.String("advice", text))
		}
	}
	pending.Endpoints = failed
	pending.Failures++
	succeeded := len(failed) == 0 && len(nameAdvice) == 0
	if succeeded || pending.Failures == repairAttempts {
		pending = PendingRepair{}
	}
	r.store(ctx, pending)
	return advice
}

func (r *Repair) load(ctx context.Context) PendingRepair {
	if r.pending != nil {
		return *r.pending
	}
	r.pending = &PendingRepair{}
	if err := r.Edit(func(stored *PendingRepair) bool { *r.pending = *stored; return false }); err != nil {
		r.Log.WarnContext(ctx, "failed to read whether containers await a repair", slog.Any("error", err))
	}
	return *r.pending
}

func (r *Repair) store(ctx context.Context, pending PendingRepair) {
	r.pending = &pending
	if err := r.Edit(func(stored *PendingRepair) bool { *stored = pending; return true }); err != nil {
		r.Log.WarnContext(ctx, "failed to record which containers await a repair", slog.Any("error", err))
	}
}
