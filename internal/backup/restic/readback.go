package restic

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"
)

const (
	// ReadBackLimit is how many bytes [Repository.ReadBack] downloads at most.
	ReadBackLimit = 256 << 20
	// maxReaders limits the processes that read back at once. restic prints one file per process, and each needs about
	// 100 MiB of memory.
	maxReaders = 2
)

// ListFiles returns the first four bytes of the ID of each index and snapshot, for a later [Repository.ReadBack].
func (r Repository) ListFiles(ctx context.Context) ([]uint32, error) {
	indexes, snapshots, err := r.filesSince(ctx, nil)
	var short []uint32
	for _, id := range slices.Concat(indexes, snapshots) {
		short = append(short, shortID(id))
	}
	return short, err
}

// shortID returns the first four bytes of an ID.
func shortID(id string) uint32 {
	short, _ := strconv.ParseUint(id[:8], 16, 32) // the caller has checked the ID
	return uint32(short)
}

func isID(text string) bool {
	id, err := hex.DecodeString(text)
	return err == nil && len(id) == sha256.Size
}

// filesSince returns the IDs of the indexes and snapshots that an earlier result of ListFiles lacks.
func (r Repository) filesSince(ctx context.Context, earlier []uint32) (indexes, snapshots []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	earlier = slices.Sorted(slices.Values(earlier))
	list := func(fileType string, ids *[]string) error {
		all, err := r.fileIDs(ctx, fileType)
		for _, id := range all {
			if _, known := slices.BinarySearch(earlier, shortID(id)); !known {
				*ids = append(*ids, id)
			}
		}
		return err
	}
	var lists errgroup.Group
	lists.Go(func() error { return list("index", &indexes) })
	lists.Go(func() error { return list("snapshots", &snapshots) })
	err := lists.Wait()
	return indexes, snapshots, err
}

// ReadBack downloads the files that were added since [Repository.ListFiles] returned earlier, up to [ReadBackLimit].
// It returns [ErrDamaged] for the first one that is missing or wrong. Any other error says nothing about the files.
func (r Repository) ReadBack(ctx context.Context, earlier []uint32) error {
	return r.readBack(ctx, earlier, ReadBackLimit)
}

func (r Repository) readBack(ctx context.Context, earlier []uint32, limit int64) error {
	r.CacheDir = "" // the cache has what restic has sent, and not what the storage has kept
	indexes, snapshots, err := r.filesSince(ctx, earlier)
	if err != nil {
		return err
	}
	if err := r.readSnapshots(ctx, snapshots); err != nil {
		return err
	}
	var packs []pack
	for batch := range slices.Chunk(indexes, maxReaders) {
		if limit <= 0 {
			break
		}
		listed, size, err := r.readIndexes(ctx, batch)
		if err != nil {
			return err
		}
		packs = append(packs, listed...)
		limit -= size
	}
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(maxReaders)
	// The small packs come first, so that one large volume does not use up the limit of the directories and the state.
	slices.SortFunc(packs, func(a, b pack) int { return cmp.Compare(a.size(), b.size()) })
	for _, p := range packs {
		if limit -= p.size(); limit < 0 {
			break
		}
		readers.Go(func() error { return r.readPack(ctx, p.ID) })
	}
	return readers.Wait()
}

// read runs a command that prints files, and fails for damage even if restic only warns of it.
func (r Repository) read(ctx context.Context, stdout io.Writer, args ...string) error {
	var damage error
	r.OnDamage = func(_ context.Context, err error) { damage = err }
	err := r.run(ctx, call{args: append(args, "--no-lock"), stdout: stdout})
	if damage != nil {
		return damage
	}
	return err
}

func (r Repository) readSnapshots(ctx context.Context, ids []string) error {
	return withLoadable(ids, func(ids []string) error {
		return r.read(ctx, io.Discard, append([]string{"snapshots", "--json"}, ids...)...)
	})
}

// pack is the entry of a file of data in an index.
type pack struct {
	ID    string
	Blobs []struct{ Length int64 }
}

// size is at least the length of the file, which ends with a list of its blobs.
func (p pack) size() int64 {
	const listOverhead, listEntry = 36, 41
	size := int64(listOverhead)
	for _, blob := range p.Blobs {
		size += blob.Length + listEntry
	}
	return size
}

// readIndexes reads some indexes at once. It returns their packs, and their own size before compression.
func (r Repository) readIndexes(ctx context.Context, ids []string) (packs []pack, size int64, _ error) {
	texts := make([]bytes.Buffer, len(ids))
	readers, ctx := errgroup.WithContext(ctx)
	for i, id := range ids {
		readers.Go(func() error { return r.read(ctx, &texts[i], "cat", "index", id) })
	}
	if err := readers.Wait(); err != nil {
		return nil, 0, err
	}
	for i, id := range ids {
		var index struct{ Packs []pack }
		if err := json.Unmarshal(texts[i].Bytes(), &index); err != nil {
			return nil, 0, fmt.Errorf("read index %.8s: %w", id, err)
		}
		packs = append(packs, index.Packs...)
		size += int64(texts[i].Len())
	}
	return packs, size, nil
}

// readPack compares a pack with its ID, which is the hash of its contents.
func (r Repository) readPack(ctx context.Context, id string) error {
	if !isID(id) {
		return errors.New("an index has an invalid ID of a pack")
	}
	hash := sha256.New()
	if err := r.read(ctx, hash, "cat", "pack", id); err != nil {
		return err
	}
	if hex.EncodeToString(hash.Sum(nil)) != id {
		return fmt.Errorf("%w: pack %.8s differs from what was written", ErrDamaged, id)
	}
	return nil
}
