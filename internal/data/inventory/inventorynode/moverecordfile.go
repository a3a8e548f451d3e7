package inventorynode

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/sys/vfs"
)

const (
	// moveRecordsName is the file with the skep.MoveRecords in the data directory of an engine.
	moveRecordsName = "skep-moves"
	// maxMoveRecords limits that file, which keeps the records with the latest marks.
	maxMoveRecords      = 500
	maxMoveRecordsBytes = 16 << 20
)

// UpdateMoveRecords writes the stamps that are not for volumes, and returns the records that are on the disk afterwards.
// dir is the data directory of the engine. Calls must not overlap.
func UpdateMoveRecords(disk vfs.FS, dir string, stamps []*skep.VolumeStamp) ([]*skep.ReportedVolume, error) {
	name := filepath.Join(dir, moveRecordsName)
	stored, err := readMoveRecords(disk, name)
	if err != nil {
		return nil, err
	}
	next := proto.CloneOf(stored)
	for _, stamp := range stamps {
		if claims.IsMoveRecord(stamp.Volume) && stamp.Mark != nil {
			next.Records = withStamp(next.Records, stamp)
		}
	}
	latestFirst := func(a, b *skep.ReportedVolume) int {
		return cmp.Compare(claims.LatestGeneration(b.Record), claims.LatestGeneration(a.Record))
	}
	slices.SortStableFunc(next.Records, latestFirst)
	next.Records = next.Records[:min(len(next.Records), maxMoveRecords)]
	slices.SortFunc(next.Records, func(a, b *skep.ReportedVolume) int { return strings.Compare(a.Name, b.Name) })
	if proto.Equal(next, stored) {
		return stored.Records, nil
	}
	data, err := proto.Marshal(next)
	if err == nil {
		err = vfs.ReplaceFile(disk, name, data)
	}
	if err != nil {
		return stored.Records, err
	}
	return next.Records, nil
}

func withStamp(records []*skep.ReportedVolume, stamp *skep.VolumeStamp) []*skep.ReportedVolume {
	i := slices.IndexFunc(records, func(r *skep.ReportedVolume) bool { return r.Name == stamp.Volume })
	if i < 0 {
		i, records = len(records), append(records, &skep.ReportedVolume{Name: stamp.Volume})
	}
	records[i].Record, _ = claims.Stamped(records[i].Record, &skep.VolumeStamp{Mark: stamp.Mark})
	return records
}

func readMoveRecords(disk vfs.FS, name string) (*skep.MoveRecords, error) {
	records := &skep.MoveRecords{}
	f, err := disk.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return records, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.NewSectionReader(f, 0, maxMoveRecordsBytes))
	if err != nil {
		return nil, err
	}
	if proto.Unmarshal(data, records) != nil { // the leader's stamps replace a damaged file
		records.Reset()
	}
	return records, nil
}
