package responder

import (
	"io/fs"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// advancing is a /proc whose file stat has other contents after the first read.
type advancing struct {
	files fstest.MapFS
	later string
}

func (a advancing) Open(name string) (fs.File, error) {
	f, err := a.files.Open(name)
	if name == "stat" {
		a.files[name] = &fstest.MapFile{Data: []byte(a.later)}
	}
	return f, err
}

func TestMeasureMachine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		proc := fstest.MapFS{
			"stat":    {Data: []byte("cpu  100 0 50 1000 10 0 0 0 0 0\ncpu0 1 2 3 4 5 6 7 8 9 10\n")},
			"meminfo": {Data: []byte("MemTotal:    4096 kB\nMemFree:  100 kB\nMemAvailable:    3072 kB\nHugePages_Total:  0\n")},
		}
		want := &skep.MachineStats{CpuPercent: 25, MemoryBytes: 1 << 20, MemoryTotalBytes: 4 << 20}
		reply, err := measureMachine(t.Context(), advancing{proc, "cpu  130 0 70 1140 20 0 0 0 0 0\n"})
		if got := reply.GetMeasured().GetMachines(); len(got) != 1 || !proto.Equal(got[0], want) {
			t.Errorf("got %v and %v, want %v", got, err, want)
		}
		proc["meminfo"].Data = []byte("MemTotal: 4096 kB\n")
		if reply, err := measureMachine(t.Context(), proc); err == nil {
			t.Errorf("got %v without the available memory", reply)
		}
	})
}
