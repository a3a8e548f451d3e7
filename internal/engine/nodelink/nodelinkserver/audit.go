package nodelinkserver

import (
	"context"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	actionExec, actionForward, actionAttach = "exec", "port-forward", "attach"
	auditInterval                           = 10 * time.Minute
)

// forward identifies the connections that share an audit entry.
type forward struct {
	userID, user, target, detail string
	// holdID and taskID are set during a hold. An entry for a task that the update has stopped does not cover its successor.
	holdID, taskID string
}

// audit records a session. A user's connections to one port are recorded once per auditInterval, so
// that a busy forward does not push other entries out of the log.
func (s *Server) audit(ctx context.Context, action string, key forward) error {
	if s.Audit == nil {
		return nil
	}
	if action != actionForward {
		return s.Audit(ctx, action, key.target, key.detail)
	}
	if caller := rights.From(ctx); caller != nil {
		key.userID, key.user = caller.UserID, caller.Name
	}
	s.mu.Lock()
	maps.DeleteFunc(s.forwarded, func(_ forward, at time.Time) bool { return time.Since(at) >= auditInterval })
	_, recorded := s.forwarded[key]
	s.mu.Unlock()
	if recorded {
		return nil
	}
	if err := s.Audit(ctx, action, key.target, key.detail); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forwarded == nil {
		s.forwarded = map[forward]time.Time{}
	}
	s.forwarded[key] = time.Now()
	return nil
}

// keepRecorded records a session, and does so again whenever an automatic update begins to hold the visitors of its stack.
// The leader returns no data past such an entry. If one fails, the returned context ends, and stop returns the error.
func (s *Server) keepRecorded(ctx context.Context, c session) (_ context.Context, stop func() error, _ error) {
	name, detail := describe.TaskName(c.target.task), c.detail+" on "+c.target.hostname()
	stack := c.target.task.GetServiceAnnotations().GetLabels()[model.StackLabel]
	var recordedHold string
	recordInHold := func(snapshot *store.Snapshot) error {
		if s.HoldOf == nil {
			return nil
		}
		hold := s.HoldOf(snapshot, stack)
		if hold == nil || hold.Id == recordedHold {
			return nil
		}
		recordedHold = hold.Id
		key := forward{target: name, detail: detail + ", during an automatic update", holdID: hold.Id, taskID: c.target.task.GetId()}
		return s.audit(ctx, c.action, key)
	}
	if err := recordInHold(s.Store.Read()); err != nil {
		return nil, nil, err
	}
	if recordedHold == "" {
		if err := s.audit(ctx, c.action, forward{target: name, detail: detail}); err != nil {
			return nil, nil, err
		}
	}
	open, cancel := context.WithCancel(ctx)
	watcher, open := errgroup.WithContext(open)
	watcher.Go(func() error { return s.watchHolds(open, recordInHold) })
	return open, func() error {
		cancel()
		return watcher.Wait()
	}, nil
}

// watchHolds calls look at once, and after each change of a hold, until that fails or ctx is done.
func (s *Server) watchHolds(ctx context.Context, look func(*store.Snapshot) error) error {
	isHold := func(c store.Change) bool {
		r, _ := c.New.(*api.Resource)
		return r.GetKind() == state.SiteHoldKind
	}
	_, changes := s.Store.SubscribeWhere(isHold, 1, store.KindKey(store.KindResource))
	defer changes.Close()
	for {
		if err := look(changes.Resync()); err != nil {
			return err
		}
		select {
		case <-changes.Ready():
		case <-ctx.Done():
			return look(s.Store.Read())
		}
	}
}
