package inventorynode

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
)

func TestTasksLackAResolverOnceTheMachineHasOne(t *testing.T) {
	t.Parallel()
	const stub, server = "nameserver 127.0.0.53\noptions edns0\n", "nameserver 192.0.2.1\n"
	early := localengine.EarlyTasks{WithoutServer: []string{"none"}, AskingMachine: []string{"machine"}}
	for _, c := range []struct{ etc, systemd, want string }{
		{"", server, ""},
		{"# nameserver 192.0.2.1\nsearch lan\n", "", ""},
		{server, "", "none machine"},
		{stub, "# No DNS servers known.\n", ""},
		{stub, server, "none machine"},
		{"nameserver 127.0.0.1\n", "", "none"},
	} {
		files := map[string]string{resolvConf: c.etc, systemdResolvConf: c.systemd}
		got := tasksWithoutResolver(early, func(path string) string { return files[path] })
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// embedded begins the file of a container on a network of a user.
const embedded = generatedComment + "\nnameserver 127.0.0.11\n"

// resolverMachine has an engine with some networks, on which every container but "removed" runs.
type resolverMachine struct {
	t      *testing.T
	engine *localengine.Engine
	files  fstest.MapFS
}

func newResolverMachine(t *testing.T) resolverMachine {
	engine := startFakeEngine(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.Contains(r.URL.Path, "/containers/removed/"):
			http.NotFound(w, r)
		case strings.Contains(r.URL.Path, "/containers/"):
			fmt.Fprint(w, `{"State":{"Running":true}}`)
		default:
			fmt.Fprint(w, `[{"Name":"host"},{"Name":"none"},{"Name":"bridge"},{"Name":"front"},{"Name":"back","Internal":true}]`)
		}
	})
	return resolverMachine{t, engine, fstest.MapFS{}}
}

func (m resolverMachine) task(id, networkName, conf string, mounts ...container.MountPoint) container.Summary {
	m.files["containers/"+id+"/resolv.conf"] = &fstest.MapFile{Data: []byte(conf)}
	return taskOnNetwork(id, networkName, mounts...)
}

func taskOnNetwork(id, networkName string, mounts ...container.MountPoint) container.Summary {
	return container.Summary{
		ID: id, Names: []string{"/web.1." + id}, Labels: map[string]string{localengine.TaskIDLabel: id}, Mounts: mounts,
		NetworkSettings: &container.NetworkSettingsSummary{Networks: map[string]*network.EndpointSettings{networkName: {}}},
	}
}

func (m resolverMachine) findEarlyTasks(running ...container.Summary) localengine.EarlyTasks {
	dir := m.t.TempDir()
	if err := os.CopyFS(dir, m.files); err != nil {
		m.t.Fatal(err)
	}
	return findEarlyTasks(m.t.Context(), m.engine, dir, running)
}

func TestEarlyTasks(t *testing.T) {
	t.Parallel()
	const defaults = "# Used default nameservers.\n"
	m := newResolverMachine(t)
	got := m.findEarlyTasks(
		m.task("early", "front", embedded+noUpstreamComment),
		m.task("early-on-host", "host", ""),
		m.task("early-on-29.10", "front", embedded+defaults+"# ExtServers: [host(127.0.0.1) host(::1)]\n"),
		m.task("public-on-26", "front", embedded+defaults+"# ExtServers: [8.8.8.8 8.8.4.4]\n"),
		m.task("public-on-bridge", "bridge", generatedComment+"\nnameserver 8.8.8.8\n"+defaults),
		m.task("late", "front", embedded+"# ExtServers: [host(192.0.2.1)]\n"),
		m.task("internal", "back", embedded+noUpstreamComment),
		m.task("offline", "none", ""),
		m.task("own-file", "host", "", container.MountPoint{Destination: resolvConf}),
	)
	if !slices.Equal(got.WithoutServer, []string{"early", "early-on-host"}) || !slices.Equal(got.AskingMachine, []string{"early-on-29.10"}) {
		t.Errorf("got %+v", got)
	}
}

func TestUnknownFormOfResolvConfIsReported(t *testing.T) {
	t.Parallel()
	m := newResolverMachine(t)
	unknown, known := m.task("unknown", "front", embedded), m.task("known", "front", embedded+"# ExtServers: [192.0.2.1]\n")
	sidecar := taskOnNetwork("sidecar", "")
	sidecar.HostConfig.NetworkMode = "container:known"
	for name, c := range map[string]struct {
		running []container.Summary
		unmet   bool
	}{
		"another form":            {[]container.Summary{unknown, m.task("host", "host", "nameserver 192.0.2.1")}, true},
		"another place":           {[]container.Summary{taskOnNetwork("elsewhere", "front")}, true},
		"one edited file":         {[]container.Summary{unknown, known}, false},
		"Docker 20.10":            {[]container.Summary{m.task("old", "front", "nameserver 127.0.0.11\n")}, false},
		"a removed container":     {[]container.Summary{taskOnNetwork("removed", "front")}, false},
		"another task's resolver": {[]container.Summary{sidecar}, false},
	} {
		m.findEarlyTasks(c.running...)
		if got := m.engine.Assumptions.Unmet(); slices.Contains(got, string(upstreamsAreNamed)) != c.unmet {
			t.Errorf("%s: got %q, want it reported: %t", name, got, c.unmet)
		}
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
