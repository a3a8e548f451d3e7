package diskspacenode

import "testing"

func TestLowDiskRecoversWellBelowItsThreshold(t *testing.T) {
	t.Parallel()
	var d Disk
	for _, step := range []struct {
		used    uint64
		percent uint32
		low     bool
	}{{0, 0, false}, {890, 89, false}, {891, 90, true}, {1000, 100, true}, {850, 85, true}, {840, 84, false}, {880, 88, false}} {
		if got := d.assess("/data", step.used, 1000-step.used); got.UsedPercent != step.percent || got.Low != step.low {
			t.Errorf("got %v, want %+v", got, step)
		}
	}
}

func TestInodesAreLowApartFromSpace(t *testing.T) {
	t.Parallel()
	var d Disk
	for _, step := range []struct {
		total, available uint64
		low              bool
	}{{0, 0, false}, {1000, 110, false}, {1000, 100, true}, {1000, 150, true}, {1000, 160, false}} {
		disk := d.assess("/data", 2, 98)
		if d.assessInodes(disk, step.total, step.available); disk.LowInodes != step.low || disk.Low {
			t.Errorf("got %v, want %+v", disk, step)
		}
	}
}
