package restic

import (
	"context"
	"errors"
	"regexp"

	"skep/api/skep"
)

var modifiedOne = regexp.MustCompile(`(?i)modified (?:tags on )?1 snapshot`)

// Commit marks snapshots as whole, which changes their IDs. On append-only storage, the unfinished ones stay beside them.
func (r Repository) Commit(ctx context.Context, method skep.BackupMethod, ids ...string) error {
	for _, id := range ids { // one at a time, because restic is stopped at the first deletion that the storage refuses
		if err := r.commit(ctx, method, id); err != nil {
			return err
		}
	}
	return nil
}

func (r Repository) commit(ctx context.Context, method skep.BackupMethod, id string) error {
	out, err := r.output(ctx, "tag", "--remove", unfinishedTag, "--add", wholeTag+","+methodTag+methodNames[method], id)
	// restic deletes a snapshot only after it has stored the one with the new tags.
	if kept, appendOnly := errors.AsType[refusal](err); appendOnly && kept.names(id) {
		return nil
	}
	if err == nil && !modifiedOne.Match(out) { // it only warns of a snapshot that it could not change
		return errors.New("restic could not mark the snapshot as whole: run the backup again")
	}
	return err
}
