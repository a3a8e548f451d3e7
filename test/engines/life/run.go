package life

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"skep/test/engines"
)

// Run is the life of one swarm.
type Run struct {
	// Bin is the directory of swarmd and swarmctl.
	Bin string
	// Lab is the number of a network that no other run uses.
	Lab    int
	Seed   uint64
	Rounds int
	// Logf gets a line for each round.
	Logf func(format string, args ...any)
}

// Play sets up a swarm and plays the rounds until one fails. Its error has that round's events, and names the directory
// that it then keeps.
func (r Run) Play(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "skep-life") // sockets need a short path
	if err != nil {
		return err
	}
	events, err := os.Create(filepath.Join(dir, "events.log"))
	if err != nil {
		return err
	}
	defer events.Close()
	s := &swarm{bin: r.Bin, dir: dir, lab: engines.NewLab(r.Lab, dir), journal: &journal{file: events}}
	err = r.playOn(ctx, s)
	if err != nil {
		err = fmt.Errorf("%w\n\nEvents:\n%s\n\nThe logs, the volumes and state.txt are in %s",
			errors.Join(err, s.saveState(ctx)), s.journal.take(), dir)
	}
	if err := errors.Join(err, s.stop()); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

func (r Run) playOn(ctx context.Context, s *swarm) error {
	layer, err := buildLayer(ctx, s.dir)
	if err != nil {
		return err
	}
	if err := s.start(ctx, layer); err != nil {
		return fmt.Errorf("set-up: %w", err)
	}
	for number := 1; number <= r.Rounds; number++ {
		p := newPlan(r.Seed, number)
		s.journal.take()
		s.journal.printf("ROUND %d: %s", number, p)
		played, err := s.play(ctx, p)
		if err != nil {
			return fmt.Errorf("round %d of seed %d (%s):\n%w\n\nTo repeat: make test-life LIFE_SEED=%[2]d LIFE_SWARMS=1 LIFE_ROUNDS=%[1]d",
				number, r.Seed, p, err)
		}
		r.Logf("round %d, %v: %s; exit %s; %d messages so far",
			number, time.Since(played.began).Round(time.Second), p, played.statuses(), len(s.inbox.received()))
	}
	return nil
}

// statuses lists the exit statuses of the round's operations.
func (r *round) statuses() string {
	var statuses []string
	for _, s := range r.steps {
		statuses = append(statuses, fmt.Sprint(s.commands[0].status))
	}
	return strings.Join(statuses, ", ")
}

// saveState writes the output of swarmctl's and docker's status commands to state.txt, for debugging a failure.
func (s *swarm) saveState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	var state strings.Builder
	note := func(title, output string, err error) {
		fmt.Fprintf(&state, "$ %s\n%s\n", title, output)
		if err != nil {
			fmt.Fprintln(&state, err)
		}
	}
	for _, n := range s.nodes {
		for _, line := range []string{"ps --all", "volume ls"} {
			output, err := n.Docker(nil, strings.Fields(line)...)
			note("docker "+line+"  # on "+n.Name, output, err)
		}
	}
	lines := []string{"cluster health", "node ls", "task ls --all", "volume claims", "volume moves", "volume restores", "backup history"}
	for _, db := range s.databases {
		lines = append(lines, "service explain "+db.service(), "stack history "+db.stack)
	}
	if len(s.nodes) > 0 {
		for _, line := range lines {
			output, err := s.read(ctx, s.nodes[0], strings.Fields(line)...)
			note("swarmctl "+line, output, err)
		}
	}
	return os.WriteFile(filepath.Join(s.dir, "state.txt"), []byte(state.String()), 0o600)
}
