package life

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// idle objects while a move, a restore, a backup or a deploy is running.
func (s *swarm) idle(ctx context.Context) error {
	for _, list := range []string{"moves", "restores"} {
		transfers, err := s.transfers(ctx, list)
		if err != nil {
			return err
		}
		for _, t := range transfers {
			if !t.finished() {
				return fmt.Errorf("'volume %s' lists %+v", list, t)
			}
		}
	}
	runs, err := s.backupRuns(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(runs, func(r backupRun) bool { return r.Result == "RUNNING" }) {
		return fmt.Errorf("the backup runs are %v", runs)
	}
	for _, db := range s.databases {
		if err := s.ended(ctx, "stack", db.stack); err != nil {
			return err
		}
	}
	return nil
}

// ended objects unless 'stack wait' or 'service wait' reports a result, be it a failure.
func (s *swarm) ended(ctx context.Context, noun, name string) error {
	_, err := s.read(ctx, s.nodes[0], noun, "wait", name, "--quiet", "--timeout", "10s")
	if exitStatus(err) == exitFailed {
		return nil
	}
	return err
}

// awaitWriters waits until each database has one container that takes rows, and no other container runs or is paused.
func (s *swarm) awaitWriters(ctx context.Context) (map[*database]*writer, error) {
	writers := map[*database]*writer{}
	err := until(ctx, "each database has one container, which takes rows", func() error {
		for _, db := range s.databases {
			if err := s.ended(ctx, "service", db.service()); err != nil {
				return err
			}
		}
		since := time.Now()
		containers, err := s.liveContainers()
		if err != nil {
			return err
		}
		pause(ctx, 3*rowInterval)
		for _, db := range s.databases {
			active := db.client.writersAfter(since)
			if len(active) != 1 {
				return fmt.Errorf("the writers of %s are %v", db.stack, active)
			}
			writers[db] = active[0]
			containers = slices.DeleteFunc(containers, func(c container) bool { return c.id == active[0].container })
		}
		if len(containers) > 0 {
			return fmt.Errorf("container %s on %s is %s", containers[0].id, containers[0].node.Name, containers[0].state)
		}
		return nil
	})
	return writers, err
}
