package inventorynode

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/data/inventory"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/sys/vfs"
)

func TestTake(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	take := func(stamps ...*skep.VolumeStamp) *skep.ReportedVolume {
		return Take(disk, []volumerecord.Volume{{Reported: &skep.ReportedVolume{Name: "data"}, Mountpoint: "/v/data/_data"}}, stamps).Volumes[0]
	}
	stamp := func(id string, generation uint64) *skep.VolumeStamp {
		return &skep.VolumeStamp{Volume: "data", VolumeId: id, Mark: &skep.VolumeMark{Service: "db", Slot: 1, Generation: generation}}
	}
	if v := take(stamp("", 2)); !v.Unreadable {
		t.Errorf("got %v for a volume whose directory swarmd does not see", v)
	}
	if err := disk.MkdirAll("/v/data/_data", 0o700); err != nil {
		t.Fatal(err)
	}
	if v := take(stamp("other", 2)); v.Record != nil || v.Unreadable {
		t.Errorf("got %v after a stamp for another volume", v)
	}
	disk.SetCapacity(1)
	if v := take(stamp("", 2)); v.Record != nil {
		t.Errorf("reported %v, which is not on the disk", v)
	}
	disk.SetCapacity(1 << 20)
	first := take(stamp("", 2))
	if first.GetRecord().GetId() == "" || !proto.Equal(take(stamp("", 1)), first) {
		t.Errorf("got %v, and then %v", first, take())
	}
}

func TestEnsureID(t *testing.T) {
	t.Parallel()
	const mountpoint = "/volumes/data/_data"
	disk := vfs.NewMem()
	if id := volumerecord.EnsureID(disk, mountpoint); id != "" {
		t.Errorf("a volume that swarmd cannot see has the ID %q", id)
	}
	if err := disk.MkdirAll(mountpoint, 0o700); err != nil {
		t.Fatal(err)
	}
	id := volumerecord.EnsureID(disk, mountpoint)
	volumes := []volumerecord.Volume{{Reported: &skep.ReportedVolume{Name: "data"}, Mountpoint: mountpoint}}
	reported := Take(disk, volumes, []*skep.VolumeStamp{{Volume: "data"}}).Volumes[0].GetRecord().GetId()
	if again := volumerecord.EnsureID(disk, mountpoint); id == "" || reported != id || again != id {
		t.Errorf("got the ID %q, then %q in a report, then %q", id, reported, again)
	}
}

func TestALargeReportKeepsTheClaimedVolumes(t *testing.T) {
	t.Parallel()
	var volumes []volumerecord.Volume
	for i := range 2000 {
		volumes = append(volumes, volumerecord.Volume{Reported: &skep.ReportedVolume{Name: fmt.Sprintf("%0200d", i), Defined: true}})
	}
	last := volumes[1999].Reported.Name
	report := Take(vfs.NewMem(), volumes, []*skep.VolumeStamp{{Volume: last}})
	if !report.Incomplete || proto.Size(report) > inventory.MaxReportBytes || report.Volumes[len(report.Volumes)-1].Name != last {
		t.Errorf("got %d volumes in %d bytes, incomplete: %t", len(report.Volumes), proto.Size(report), report.Incomplete)
	}
}
