package volumerecord

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/inventory"
	"skep/internal/sys/vfs"
)

// recordName is the file beside a volume's _data directory.
const recordName = "skep-record"

// Volume is a named volume as its engine describes it.
type Volume struct {
	// Reported lacks the record.
	Reported   *skep.ReportedVolume
	Mountpoint string
}

// Update applies stamps to the record of a volume, and returns what is on the disk afterwards.
func Update(disk vfs.FS, mountpoint string, stamps []*skep.VolumeStamp) (*skep.VolumeRecord, error) {
	stored, err := readRecord(disk, mountpoint)
	if err != nil {
		return nil, err
	}
	next := stored
	for _, stamp := range stamps {
		next, _ = claims.Stamped(next, stamp)
	}
	if next == nil || proto.Equal(next, stored) {
		return stored, nil
	}
	next.Id = cmp.Or(next.Id, rand.Text())
	data, err := proto.Marshal(next)
	if err != nil || vfs.ReplaceFile(disk, recordPath(mountpoint), data) != nil {
		return readRecord(disk, mountpoint)
	}
	return next, nil
}

// ID returns the ID in the record of the volume at mountpoint, or "" if it has none.
func ID(disk vfs.FS, mountpoint string) (string, error) {
	record, err := readRecord(disk, mountpoint)
	return record.GetId(), err
}

// EnsureID returns the ID of the volume at mountpoint, and creates its record if it has none. The result is empty if
// the record cannot be read or written. Calls must not overlap, or a volume may get two IDs.
func EnsureID(disk vfs.FS, mountpoint string) string {
	record, _ := Update(disk, mountpoint, []*skep.VolumeStamp{{}})
	return record.GetId()
}

func recordPath(mountpoint string) string { return filepath.Join(filepath.Dir(mountpoint), recordName) }

// readRecord returns nil if the volume has no record. That must be certain, because it contradicts a claim.
func readRecord(disk vfs.FS, mountpoint string) (*skep.VolumeRecord, error) {
	names, err := disk.List(filepath.Dir(mountpoint))
	if err != nil {
		return nil, err
	}
	if !filepath.IsAbs(mountpoint) || !slices.Contains(names, filepath.Base(mountpoint)) {
		return nil, fs.ErrNotExist // swarmd sees other files than the engine
	}
	if !slices.Contains(names, recordName) {
		return nil, nil //nolint:nilnil // no record is no error
	}
	f, err := disk.Open(recordPath(mountpoint))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.NewSectionReader(f, 0, inventory.MaxReportBytes))
	if err != nil {
		return nil, err
	}
	record := &skep.VolumeRecord{}
	if err := proto.Unmarshal(data, record); err != nil || record.Id == "" {
		return nil, errors.Join(err, fs.ErrInvalid)
	}
	return record, nil
}
