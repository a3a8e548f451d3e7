package enginereport

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/internal/machine/localengine"
	"skep/internal/testing/fakeengine"
)

func TestMachineHasNameServer(t *testing.T) {
	t.Parallel()
	const stub, server = "nameserver 127.0.0.53\noptions edns0\n", "nameserver 192.0.2.1\n"
	for _, c := range []struct {
		etc, systemd string
		want         bool
	}{
		{"", server, false},
		{"# nameserver 192.0.2.1\nsearch lan\n", "", false},
		{server, "", true},
		{stub, "# No DNS servers known.\n", false},
		{stub, server, true},
	} {
		files := map[string]string{resolvConf: c.etc, systemdResolvConf: c.systemd}
		if got := machineHasNameServer(func(path string) string { return files[path] }); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestTasksWithoutNameServer(t *testing.T) {
	t.Parallel()
	engine := startFakeEngine(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `[{"Name":"host"},{"Name":"none"},{"Name":"front"},{"Name":"back","Internal":true}]`)
	})
	const embedded = "nameserver 127.0.0.11\n"
	files := fstest.MapFS{}
	task := func(id, networkName, conf string, mounts ...container.MountPoint) container.Summary {
		files["containers/"+id+"/resolv.conf"] = &fstest.MapFile{Data: []byte(conf)}
		return container.Summary{
			ID: id, Names: []string{"/web.1." + id}, Labels: map[string]string{localengine.TaskIDLabel: id}, Mounts: mounts,
			NetworkSettings: &container.NetworkSettingsSummary{Networks: map[string]*network.EndpointSettings{networkName: {}}},
		}
	}
	running := []container.Summary{
		task("early", "front", embedded+noUpstreamComment),
		task("early-on-host", "host", ""),
		task("late", "front", embedded),
		task("internal", "back", embedded+noUpstreamComment),
		task("offline", "none", ""),
		task("own-file", "host", "", container.MountPoint{Destination: resolvConf}),
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	if got, want := tasksWithoutNameServer(t.Context(), engine, dir, running), []string{"early", "early-on-host"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func startFakeEngine(t *testing.T, serve http.HandlerFunc) *localengine.Engine {
	t.Helper()
	engine, err := localengine.New(fakeengine.Start(t, "1.41", "1.52", serve).Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = engine.Close() })
	return engine
}
