package life

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// undecided reports whether a command has left it open if its operation takes effect. A command that follows an
// operation knows that it has begun, so it has no such excuse when it loses the leader.
func (c *command) undecided() bool {
	if slices.Contains([]int{exitKilled, exitInterrupted, exitTimeout}, c.status) {
		return true
	}
	return !c.followed && (c.status == exitUnavailable || c.says("outcome unknown"))
}

// agrees objects if the command has reported the opposite of what has happened.
func (c *command) agrees(happened bool, fact string) error {
	if c.undecided() || c.succeeded() == happened {
		return nil
	}
	return c.untrue(fact)
}

// agreesOrAdmits also accepts a failure whose message says that the operation has taken effect, if it has.
func (c *command) agreesOrAdmits(happened bool, admission, fact string) error {
	if !c.says(admission) {
		return c.agrees(happened, fact)
	}
	if !happened {
		return c.untrue(fact)
	}
	return nil
}

// prevented objects if a command has confirmed the cancellation of something that has happened.
func (c *command) prevented(happened bool, fact string) error {
	if c.succeeded() && happened {
		return c.untrue(fact)
	}
	return nil
}

func (c *command) untrue(fact string) error {
	return fmt.Errorf("untrue exit status: %s, but %s", c, fact)
}

// result describes the writer of a database after the round.
func (r *round) result(db *database) string {
	return fmt.Sprintf("%s ends in %s", db.stack, r.after[db])
}

func (s *step) deployed() bool { return s.round.after[s.db].version == s.version }

// judgeDeploy judges a deploy or a rollback that is not atomic. If one fails, the service that it has written stays.
func judgeDeploy(ctx context.Context, s *step) error {
	c := s.commands[0]
	if c.status != exitFailed {
		return errors.Join(c.agrees(s.deployed(), s.round.result(s.db)), s.startedInTime(c))
	}
	revisions, err := s.round.swarm.revisions(ctx, s.db)
	if err != nil {
		return err
	}
	if last := revisions[len(revisions)-1]; last.Message == s.version && last.Outcome == "SUCCEEDED" {
		return c.untrue("revision " + last.Number + " has succeeded")
	}
	return nil
}

// startedInTime objects if a deploy has succeeded while the container of the earlier version still wrote.
func (s *step) startedInTime(c *command) error {
	if !c.succeeded() {
		return nil
	}
	for _, w := range s.db.client.writersAfter(c.ended) {
		leftByRestore := s.round.restores[s.db] != nil && w.hostname != s.round.after[s.db].hostname
		if w.version != s.version && !leftByRestore {
			return c.untrue(w.String() + " wrote after that")
		}
	}
	return nil
}

func judgeAtomicDeploy(_ context.Context, s *step) error {
	c := s.commands[0]
	return errors.Join(c.agrees(s.deployed(), s.round.result(s.db)), s.startedInTime(c))
}

func judgeCancelledDeploy(ctx context.Context, s *step) error {
	return errors.Join(judgeAtomicDeploy(ctx, s), s.commands[1].prevented(s.deployed(), s.round.result(s.db)))
}

// judgeRefusedDeploy judges a deploy that would lose a value. It changes nothing, whatever becomes of the command.
func judgeRefusedDeploy(_ context.Context, s *step) error {
	c := s.commands[0]
	if s.round.after[s.db].version != s.round.before[s.db].version {
		return fmt.Errorf("a deploy has lost a variable: %s, and %s", c, s.round.result(s.db))
	}
	if !c.undecided() && !c.says("--accept-loss LIFE_UNSET") {
		return c.untrue("it should have named the loss")
	}
	return nil
}

// outlived reports whether the container with which the round began has written after a command's end.
func (s *step) outlived(c *command) bool {
	return slices.Contains(s.db.client.writersAfter(c.ended), s.round.before[s.db])
}

// judgeStop judges a command that waits until the database has stopped.
func judgeStop(_ context.Context, s *step) error {
	c, old := s.commands[0], s.round.before[s.db]
	hidden := s.round.fault.harm.hidesTasks || c.says("which is down")
	if c.succeeded() && s.outlived(c) && !hidden {
		return c.untrue(old.String() + " wrote after that")
	}
	if c.followed && !c.succeeded() && !c.undecided() && c.status != exitFailed {
		return c.untrue("the leader had accepted the change")
	}
	return nil
}

// moveAgrees compares a command that moves a database to the step's destination with where that ends.
func (s *step) moveAgrees(db *database) error {
	admission := fmt.Sprintf(`Moved volume %[1]s to|volume %[1]s moved to node`, regexp.QuoteMeta(db.volume()))
	moved := s.round.after[db].hostname == s.destination.Name
	return s.commands[0].agreesOrAdmits(moved, admission, s.round.result(db))
}

func judgeMove(_ context.Context, s *step) error { return s.moveAgrees(s.db) }

func judgeCancelledMove(_ context.Context, s *step) error {
	moved := s.round.after[s.db].hostname != s.source.Name
	return errors.Join(s.moveAgrees(s.db), s.commands[1].prevented(moved, s.round.result(s.db)))
}

func judgeDrainWithData(_ context.Context, s *step) error {
	var errs []error
	for db, before := range s.round.before {
		if before.hostname == s.source.Name {
			errs = append(errs, s.moveAgrees(db))
		}
	}
	return errors.Join(errs...)
}

func judgeRestore(_ context.Context, s *step) error {
	c, restore := s.commands[0], s.round.restores[s.db]
	admission := "Restored " + regexp.QuoteMeta(s.db.volume())
	if restore == nil {
		return c.agreesOrAdmits(false, admission, "nothing was restored")
	}
	if s.round.after[s.db].hostname != restore.To.Hostname {
		return fmt.Errorf("%s was restored on %s, but %s", s.db.volume(), restore.To.Hostname, s.round.result(s.db))
	}
	if c.succeeded() && s.outlived(c) && !c.says("may still") {
		return c.untrue(fmt.Sprintf("it does not warn of %s, which wrote after that", s.round.before[s.db]))
	}
	return c.agreesOrAdmits(true, admission, "the data was replaced")
}

func judgeCancelledRestore(ctx context.Context, s *step) error {
	restored := s.round.restores[s.db] != nil
	return errors.Join(judgeRestore(ctx, s), s.commands[1].prevented(restored, "the data was replaced"))
}
