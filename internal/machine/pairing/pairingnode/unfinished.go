package pairingnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// An engine does not always finish a leave or a join by itself:
//
//   - A leave gives the engine's agent 15 seconds to exit. After that, the leave fails, and the engine stays a member.
//     The agent still exits, and the engine never starts it again.
//   - A join goes on in the background after 20 seconds, and after a restart of the engine. If it fails there, the agent
//     exits, and the engine does not try again.
//   - An engine that has its certificate waits without a limit for the one manager that its join has named.
//
// The engine refuses another join in all of these states. It accepts a leave, after which [Link] joins it as usual.

// The pauses between two resets grow, because each leave disturbs the containers that are no tasks. See [Repair].
const firstResetPause, maxResetPause = 15 * time.Second, 10 * time.Minute

// unfinishedError reports an engine whose agent has exited, or whose join waits for a manager that is gone.
type unfinishedError struct {
	reason     string
	membership Membership
}

func (e unfinishedError) Error() string { return e.reason }

// checkJoin returns an error if the engine's join waits for a manager that does not answer, while the one at managerAddr
// does. A join through a manager that answers is only slow, however long it takes.
func (l *Link) checkJoin(ctx context.Context, m Membership, managerAddr string) error {
	awaited := m.stored.RemoteAddr
	if m.active || awaited == managerAddr || !l.isOwnJoin(m) {
		return nil
	}
	if serverAnswers(ctx, awaited) || !serverAnswers(ctx, managerAddr) {
		return nil
	}
	reason := fmt.Sprintf("the Docker Engine is joining through the manager at %s, which does not answer: start that manager, "+
		"or wait until swarmd has joined the engine through another", awaited)
	return unfinishedError{reason: reason, membership: m}
}

func serverAnswers(ctx context.Context, addr string) bool {
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	return len(swarmsAt(ctx, dial, addr)) > 0
}

// isOwnJoin reports whether swarmd has begun a join that the engine has not completed. Such an engine has no tasks.
func (l *Link) isOwnJoin(m Membership) bool {
	if !m.stored.JoinInProgress {
		return false
	}
	joinsAsNewNode, _ := l.Node.JoinedDrained() // the next check repeats a read that has failed
	return joinsAsNewNode || m.hasCertificateOf(l.Node.EngineID())
}

// needsReset reports whether the engine of an [unfinishedError] is this swarm's, and will not recover by itself.
func (l *Link) needsReset(ctx context.Context, m Membership) bool {
	if l.isOwnJoin(m) || l.Repair.awaitsLeave(ctx) {
		return true
	}
	// An engine restarts an agent that has failed after its join, and keeps the tasks running meanwhile.
	// An agent that has exited without a failure was stopped by a leave, such as the operator's.
	return !m.failed && m.hasCertificateOf(l.Node.EngineID())
}

// reset takes the engine of an [unfinishedError] out of the swarm. The next check joins it again, as the same node if it
// is the paired one.
func (l *Link) reset(ctx context.Context, unfinished unfinishedError) error {
	m := unfinished.membership
	if time.Now().Before(l.nextReset) || !l.needsReset(ctx, m) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readdressTimeout)
	defer cancel()
	users, err := findSwarmUsers(ctx, l.Engine)
	if err != nil {
		return err
	}
	if restartable, err := haveRestartPolicies(ctx, l.Engine, users.standalone); err != nil || !restartable {
		return err
	}
	paired := certificates{dataDir: m.dataDir, nodeID: l.Node.EngineID()}
	if m.hasCertificateOf(paired.nodeID) {
		if err := paired.save(); err != nil {
			return err
		}
	}
	l.Log.InfoContext(ctx, "the Docker Engine has not finished a leave or a join; it leaves and joins again")
	l.resetPauses.Initial, l.resetPauses.Max = firstResetPause, maxResetPause
	l.nextReset = time.Now().Add(l.resetPauses.Next())
	if users.hasTasks {
		if err := l.stopAbandonedTasks(ctx, m); err != nil {
			return fmt.Errorf("stop its tasks: %w", err)
		}
	}
	return l.leaveWithout(ctx, users.standalone)
}

// stopAbandonedTasks fails unless no task runs afterwards. Without its agent, a leaving engine forgets them and lets them run.
func (l *Link) stopAbandonedTasks(ctx context.Context, m Membership) error {
	if err := l.StopTasks(ctx, m.certifiedNode()); err != nil {
		return err
	}
	users, err := findSwarmUsers(ctx, l.Engine)
	if err != nil {
		return err
	}
	if users.hasTasks {
		return errors.New("some still run: stop them with 'docker stop'")
	}
	return nil
}
