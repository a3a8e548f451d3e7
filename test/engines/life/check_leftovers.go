package life

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// removeReplacedData deletes the volumes in which the round's restores have kept the replaced data.
func (r *round) removeReplacedData() error {
	for _, restore := range r.restores {
		n, err := r.swarm.nodeNamed(restore.To.Hostname)
		if err != nil {
			return err
		}
		for _, volume := range restore.Replaced {
			r.swarm.journal.printf("on %s: docker volume rm %s", n.Name, volume)
			if _, err := n.Docker(nil, "volume", "rm", volume); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkVolumes objects to a volume that is neither in use nor an outdated copy that health lists.
func (r *round) checkVolumes(ctx context.Context, writers map[*database]*writer) error {
	h, err := r.swarm.health(ctx)
	if err != nil {
		return err
	}
	for _, n := range r.swarm.nodes {
		volumes, err := n.volumeNames()
		if err != nil {
			return err
		}
		for _, volume := range volumes {
			inUse := slices.ContainsFunc(r.swarm.databases, func(db *database) bool {
				return db.volume() == volume && writers[db].hostname == n.Name
			})
			listed := slices.ContainsFunc(h.Problems, func(p problem) bool {
				return p.kind() == "outdated-copy" && strings.Contains(p.What, n.Name) && strings.Contains(p.What, volume)
			})
			if !inUse && !listed {
				return fmt.Errorf("%s has volume %s", n.Name, volume)
			}
		}
	}
	return nil
}
