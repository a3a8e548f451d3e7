package life

import (
	"context"
	"fmt"
	"regexp"
	"slices"
)

// response is what the user does about a kind of problem.
type response int

const (
	wait        response = iota // the problem must end by itself
	accept                      // it is true of the test's machines
	paste                       // the commands of its remedy must work, and end it
	deployAgain                 // as its remedy says in words
)

// responses has the kinds of problems for which the user does not just wait.
var responses = map[string]response{
	"disk-low":           accept,
	"node-flapping":      accept, // it lasts ten minutes after a node's third absence
	"backup-pause-long":  accept, // a fault can prolong a pause, and the warning lasts until the next run
	"outdated-copy":      paste,
	"data-left-behind":   paste,
	"backup-failing":     paste,
	"deploy-rolled-back": deployAgain,
	"update-rolled-back": deployAgain,
}

// quotedCommand finds the commands in a remedy.
var quotedCommand = regexp.MustCompile(`'(swarmctl [^']+)'`)

func (r *round) responseTo(p problem) response {
	if r.keepCopies && p.kind() == "outdated-copy" {
		return accept
	}
	return responses[p.kind()]
}

// cleanUp does what health and the restores advise, and requires that this leaves nothing over and loses nothing.
func (r *round) cleanUp(ctx context.Context) error {
	for db, lost := range r.replaced {
		db.client.forget(lost)
	}
	if err := r.removeReplacedData(); err != nil {
		return err
	}
	if err := r.restoreHealth(ctx); err != nil {
		return err
	}
	writers, err := r.swarm.awaitWriters(ctx)
	if err != nil {
		return err
	}
	for db, current := range writers {
		lost, err := r.swarm.lostRows(db, current)
		if err != nil {
			return err
		}
		if len(lost) > 0 {
			return fmt.Errorf("after the remedies, %s has lost %s", db.stack, describeLoss(lost))
		}
	}
	if err := r.swarm.checkWriters(); err != nil {
		return err
	}
	return until(ctx, "no volume is left over", func() error { return r.checkVolumes(ctx, writers) })
}

// restoreHealth applies each remedy once, and waits until health lists only what is accepted.
func (r *round) restoreHealth(ctx context.Context) error {
	var treated []problem
	for {
		var open []problem
		err := until(ctx, "health is clean", func() error {
			h, err := r.swarm.health(ctx)
			if err != nil {
				return err
			}
			open = slices.DeleteFunc(h.Problems, func(p problem) bool { return r.responseTo(p) == accept })
			for _, p := range open {
				if slices.ContainsFunc(treated, p.sameAdvice) {
					return fmt.Errorf("the remedy has not ended %s", p)
				}
				if r.responseTo(p) == wait || r.responseTo(p) == paste && !quotedCommand.MatchString(p.Next) {
					return fmt.Errorf("it lists %s", p)
				}
			}
			return nil
		})
		if err != nil || len(open) == 0 {
			return err
		}
		if err := r.treat(ctx, open[0]); err != nil {
			return fmt.Errorf("the remedy of %s: %w", open[0], err)
		}
		treated = append(treated, open[0])
	}
}

func (p problem) sameAdvice(other problem) bool { return p.ID == other.ID && p.Next == other.Next }

func (r *round) treat(ctx context.Context, p problem) error {
	s := r.swarm
	s.journal.printf("health lists %s", p)
	if r.responseTo(p) == deployAgain {
		i := slices.IndexFunc(s.databases, func(db *database) bool { return db.stack == p.Stack })
		if i < 0 {
			return fmt.Errorf("it names the unknown stack %q", p.Stack)
		}
		return s.deploy(ctx, s.databases[i], r.after[s.databases[i]].version)
	}
	for _, quoted := range quotedCommand.FindAllStringSubmatch(p.Next, -1) {
		// script provides a terminal, in which the user answers a question with yes.
		terminal := []string{"script", "--quiet", "--return", "--command", quoted[1], "/dev/null"}
		if err := s.requireOf(ctx, invocation{via: s.nodes[0], args: terminal, input: "y\n"}); err != nil {
			return err
		}
	}
	return nil
}
