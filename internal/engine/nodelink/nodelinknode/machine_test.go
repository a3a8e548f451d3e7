package nodelinknode

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

func TestMeasureMachine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		proc := t.TempDir()
		write := func(name, text string) {
			if err := os.WriteFile(filepath.Join(proc, name), []byte(text), 0o600); err != nil {
				t.Error(err)
			}
		}
		write("stat", "cpu  100 0 50 1000 10 0 0 0 0 0\ncpu0 1 2 3 4 5 6 7 8 9 10\n")
		write("meminfo", "MemTotal:    4096 kB\nMemFree:  100 kB\nMemAvailable:    3072 kB\nHugePages_Total:  0\n")
		time.AfterFunc(sampleInterval/2, func() { write("stat", "cpu  130 0 70 1140 20 0 0 0 0 0\n") })
		want := &skep.MachineStats{CpuPercent: 25, MemoryBytes: 1 << 20, MemoryTotalBytes: 4 << 20}
		reply, err := measureMachine(t.Context(), proc)
		if got := reply.GetMeasured().GetMachines(); len(got) != 1 || !proto.Equal(got[0], want) {
			t.Errorf("got %v and %v, want %v", got, err, want)
		}
		write("meminfo", "MemTotal: 4096 kB\n")
		if reply, err := measureMachine(t.Context(), proc); err == nil {
			t.Errorf("got %v without the available memory", reply)
		}
	})
}
