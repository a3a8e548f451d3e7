package restic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"skep/api/skep"
)

var (
	// repairedSnapshot matches the line with which 'repair snapshots' begins each snapshot.
	repairedSnapshot = regexp.MustCompile(`^snapshot (\w+) of `)
	// lostContent matches its lines about a file or a directory that the repository no longer has.
	lostContent = regexp.MustCompile(`^  (file|dir) .*: (removed missing content|not readable|replaced with empty directory)$`)
)

// Repair removes the damaged files that a swarm's snapshots use, from those of one run on, so that the next backup
// stores their data again. The snapshots that then lack something become unfinished ones. It can be repeated after any
// error, and needs restic 0.19. On append-only storage, it fails with [ErrAppendOnly].
func (r Repository) Repair(ctx context.Context, from *skep.BackupMark) error {
	uncached := r
	uncached.CacheDir = ""
	if _, err := uncached.repair(ctx, "index"); err != nil {
		return err
	}
	h, err := r.History(ctx)
	if err != nil {
		return err
	}
	ids := h.idsFrom(from)
	intact, err := uncached.listIntact(ctx, ids)
	if err != nil {
		return err
	}
	readable := idsOf(intact)
	// restic deletes only a snapshot that it can read, which it does from the cache.
	unreadable := slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(readable, id) })
	if err := r.Forget(ctx, unreadable); err != nil || len(readable) == 0 {
		return err
	}
	packs, err := r.damagedPacks(ctx, readable)
	if err != nil {
		return err
	}
	if len(packs) > 0 {
		if _, err := uncached.repair(ctx, append([]string{"packs"}, packs...)...); err != nil {
			return err
		}
	}
	return r.withdrawIncomplete(ctx, readable, from.SwarmId)
}

// idsFrom returns the IDs of the snapshots and manifests that a swarm has made in a run or later.
func (h History) idsFrom(from *skep.BackupMark) (ids []string) {
	included := func(m *skep.BackupMark) bool {
		return m.GetSwarmId() == from.SwarmId && m.GetSequence() >= from.Sequence
	}
	for _, s := range slices.Concat(h.Snapshots, h.Unfinished) {
		if included(s.Mark) {
			ids = append(ids, s.Id)
		}
	}
	for _, m := range h.Manifests {
		if included(m.Mark) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// repair runs one of restic's repair commands, and returns what it prints.
func (r Repository) repair(ctx context.Context, args ...string) (string, error) {
	dir, err := os.MkdirTemp("", "skep-repair-") // restic copies the damaged packs to its working directory
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }() // it holds only copies
	var out strings.Builder
	err = r.whenUnlocked(ctx, func() error {
		out.Reset()
		return r.run(ctx, call{args: append([]string{"repair"}, args...), dir: dir, stdout: &out, strict: true})
	})
	return out.String(), err
}

// damagedPacks reads all packs that some snapshots use. A check ignores the contents of the cache.
func (r Repository) damagedPacks(ctx context.Context, snapshots []string) ([]string, error) {
	out, err := r.output(ctx, append([]string{"check", "--json", "--read-data"}, snapshots...)...)
	if !errors.Is(err, ErrDamaged) {
		return nil, err
	}
	var summary struct {
		BrokenPacks []string `json:"broken_packs"`
	}
	start := max(0, bytes.Index(out, []byte(`{"message_type":"summary"`)))
	if err := json.Unmarshal(out[start:], &summary); err != nil {
		return nil, fmt.Errorf("read the result of restic's check: %w", err)
	}
	return summary.BrokenPacks, nil
}

// withdrawIncomplete turns those of some snapshots that lack data into unfinished ones, and removes from them what is
// lost, so that a check passes. restic can restore their other files until the next good backup removes them.
func (r Repository) withdrawIncomplete(ctx context.Context, ids []string, swarmID string) error {
	out, err := r.repair(ctx, append([]string{"snapshots", "--dry-run"}, ids...)...)
	if err != nil {
		return err
	}
	var current string
	var incomplete []string
	for line := range strings.SplitSeq(out, "\n") {
		if parts := repairedSnapshot.FindStringSubmatch(line); parts != nil {
			current = parts[1]
		}
		if lostContent.MatchString(line) {
			incomplete = append(incomplete, current)
		}
	}
	if len(incomplete) == 0 {
		return nil
	}
	untag := []string{"tag", "--remove", wholeTag + "," + manifestTag, "--add", unfinishedTag}
	if _, err := r.output(ctx, append(untag, slices.Compact(incomplete)...)...); err != nil {
		return err
	}
	unfinished, err := r.listTagged(ctx, skepTag, unfinishedTag, swarmTag+encodeTag(swarmID))
	if err != nil || len(unfinished) == 0 {
		return err
	}
	_, err = r.repair(ctx, append([]string{"snapshots", "--forget"}, idsOf(unfinished)...)...)
	return err
}
