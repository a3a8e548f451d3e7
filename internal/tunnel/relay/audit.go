package relay

import (
	"context"
	"maps"
	"time"

	"skep/internal/access"
)

const (
	actionExec, actionForward, actionAttach = "exec", "port-forward", "attach"
	auditInterval                           = 10 * time.Minute
)

// forward identifies the connections that share an audit entry.
type forward struct{ userID, user, target, detail string }

// audit records a session. A user's connections to one port are recorded once per auditInterval, so
// that a busy forward does not push other entries out of the log.
func (s *Server) audit(ctx context.Context, action, target, detail string) error {
	if s.Audit == nil {
		return nil
	}
	if action != actionForward {
		return s.Audit(ctx, action, target, detail)
	}
	key := forward{target: target, detail: detail}
	if caller := access.From(ctx); caller != nil {
		key.userID, key.user = caller.UserID, caller.Name
	}
	s.mu.Lock()
	maps.DeleteFunc(s.forwarded, func(_ forward, at time.Time) bool { return time.Since(at) >= auditInterval })
	_, recorded := s.forwarded[key]
	s.mu.Unlock()
	if recorded {
		return nil
	}
	if err := s.Audit(ctx, action, target, detail); err != nil {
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
