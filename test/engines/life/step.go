package life

import (
	"context"
	"slices"
	"syscall"
)

// step is one operation of a round.
type step struct {
	plannedStep
	round *round
	db    *database
	// source has the database when the round begins. The client uses entry.
	source, destination, entry *node
	// earlier is the last good revision with another version than the current one, if the history still has one.
	earlier revision

	// progress is closed when a command first prints progress, or the operation ends.
	progress     chan struct{}
	noteProgress func()
	// signals holds a signal for the running command, or the next one.
	signals chan syscall.Signal

	// version is what the operation deploys.
	version  string
	commands []*command
}

// swarmctl runs a command of the operation, whatever its exit status.
func (s *step) swarmctl(ctx context.Context, args ...string) error {
	c, err := s.attempt(ctx, s.signals, args)
	if err != nil {
		return err
	}
	s.commands = append(s.commands, c)
	return nil
}

func (s *step) attempt(ctx context.Context, signals <-chan syscall.Signal, args []string) (*command, error) {
	swarm := s.round.swarm
	return swarm.run(ctx, invocation{via: s.entry, args: swarm.swarmctl(args...), onProgress: s.noteProgress, signals: signals})
}

// insist runs a command that the swarm needs in order to recover. If it fails, the user runs it again after the repair.
func (s *step) insist(ctx context.Context, args ...string) error {
	c, err := s.attempt(ctx, nil, args)
	if err != nil || c.achieved() {
		return err
	}
	select {
	case <-s.round.repaired:
	case <-ctx.Done():
		return ctx.Err()
	}
	return s.round.swarm.require(ctx, args...)
}

// interruptWith runs a command of the operation, and a second one that cancels it once it has made progress.
func (s *step) interruptWith(ctx context.Context, first, cancel []string) error {
	var cancelled *command
	cancelErr := make(chan error, 1)
	go func() {
		<-s.progress
		pause(ctx, s.pause)
		var err error
		cancelled, err = s.attempt(ctx, nil, cancel)
		cancelErr <- err
	}()
	err := s.swarmctl(ctx, first...)
	s.noteProgress()
	if second := <-cancelErr; err == nil {
		err = second
	}
	s.commands = append(s.commands, cancelled)
	return err
}

func (s *step) deployArguments(r release, flags ...string) ([]string, error) {
	s.version = r.version
	args, err := s.db.deployArguments(s.round.swarm.dir, r)
	return slices.Concat(args, flags), err
}
