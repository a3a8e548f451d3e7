package imagehistory

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"skep/internal/sys/vfs"
)

// copyName is the file with a copy of the uses, in the data directory of the engine. A manager is restored into an empty
// state directory, and that is when its uses matter most.
const copyName = "skep-images"

// adoptCopy adds the uses that only the copy has, and keeps the copy up to date from then on.
func (r *Recorder) adoptCopy(ctx context.Context, dataDir string) {
	if r.copyPath.Load() != nil || !filepath.IsAbs(dataDir) {
		return
	}
	name := filepath.Join(dataDir, copyName)
	copied, err := readCopy(name)
	if err != nil { // swarmd may lack access to the directory, and the next write replaces a damaged file
		r.Log.DebugContext(ctx, "failed to read which images have run", slog.Any("error", err))
	}
	r.editUses(ctx, func(uses Uses) Uses {
		r.copyPath.Store(&name)
		return uses.merged(copied)
	})
}

func readCopy(name string) (Uses, error) {
	data, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var uses Uses
	if err := json.Unmarshal(data, &uses); err != nil {
		return nil, err
	}
	return uses, nil
}

// writeCopy writes the uses unless the copy has them. Calls must not overlap.
func (r *Recorder) writeCopy(uses Uses) error {
	name := r.copyPath.Load()
	if name == nil || reflect.DeepEqual(uses, r.copied) {
		return nil
	}
	data, err := json.Marshal(uses)
	if err != nil {
		return err
	}
	if err := vfs.ReplaceFile(vfs.OS(), *name, data); err != nil {
		return err
	}
	r.copied = slices.Clone(uses)
	return nil
}

// merged returns the uses with those of a copy that are later, or of other services and data.
func (uses Uses) merged(copied Uses) Uses {
	known := slices.Clone(uses)
	for _, use := range copied {
		if !use.Restored {
			uses = uses.with(use, use.Since)
			continue
		}
		isOutdated := slices.ContainsFunc(known, func(u Use) bool {
			sharesData := slices.ContainsFunc(use.Sources, func(source string) bool { return slices.Contains(u.Sources, source) })
			return sharesData && !u.Since.Before(use.Since)
		})
		if !isOutdated {
			uses = append(uses, use)
		}
	}
	return uses
}
