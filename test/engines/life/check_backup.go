package life

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// followedRun finds the number of the run in the progress of 'backup run'.
var followedRun = regexp.MustCompile(`backup: run (\d+) `)

// judgeBackup compares the exit status with the history, and a good backup with the rows that it must have.
func judgeBackup(ctx context.Context, s *step) error {
	c, swarm := s.commands[0], s.round.swarm
	runs, err := swarm.backupRuns(ctx)
	if err != nil {
		return err
	}
	if followed := followedRun.FindStringSubmatch(c.output); followed != nil {
		succeeded := slices.Contains(runs, backupRun{Number: followed[1], Result: "SUCCEEDED"})
		if err := c.agrees(succeeded, fmt.Sprintf("the runs are %v", runs)); err != nil {
			return err
		}
	}
	// Beside a restore, the snapshot may be of the data before or after it.
	if !c.succeeded() || s.round.restores[s.db] != nil {
		return nil
	}
	rows, err := swarm.savedRows(ctx, s.db)
	if err != nil {
		return err
	}
	if err := oneWriter(rows); err != nil {
		return fmt.Errorf("two writers in the backup of %s: %w", s.db.stack, err)
	}
	due := slices.DeleteFunc(s.db.client.acknowledged(), func(a ack) bool { return a.received.After(c.began) })
	if lost := missing(due, rows); len(lost) > 0 {
		return c.untrue("the snapshot lacks " + describeLoss(lost))
	}
	s.db.savedAt = c.began
	return nil
}

// savedRows reads the last whole snapshot of a database, as the manual does without Skep.
func (s *swarm) savedRows(ctx context.Context, db *database) ([]row, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	const script = `set -a; . "$1"; exec restic --no-cache --no-lock dump --tag "whole,name=$2" latest /_data/rows`
	restic := s.process(ctx, s.nodes[0], []string{"sh", "-c", script, "sh", s.recoveryFile(), db.volume()})
	var stderr strings.Builder
	restic.Stderr = &stderr
	content, err := restic.Output()
	if err != nil {
		return nil, fmt.Errorf("read the backup of %s: %w: %s", db.stack, err, stderr.String())
	}
	return parseRows(string(content))
}
