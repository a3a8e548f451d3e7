package localengine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

func TestDescribeTasks(t *testing.T) {
	t.Parallel()
	task := func(id string, state container.ContainerState, mounts ...container.MountPoint) container.Summary {
		return container.Summary{
			ID: id, Names: []string{"/db.1." + id}, Labels: map[string]string{taskIDLabel: id}, State: state, Mounts: mounts,
		}
	}
	var (
		named     = container.MountPoint{Type: mount.TypeVolume, Name: "data", Destination: "/c", RW: true}
		anonymous = container.MountPoint{Type: mount.TypeVolume, Name: strings.Repeat("0", 64), Destination: "/b", RW: true}
		folder    = container.MountPoint{Type: mount.TypeBind, Source: "/srv", Destination: "/a", RW: true}
		readOnly  = container.MountPoint{Type: mount.TypeVolume, Name: "data", Destination: "/d"}
		socket    = container.MountPoint{Type: mount.TypeBind, Source: "/var/run/docker.sock", Destination: "/e", RW: true}
	)
	running := []container.Summary{
		task("writes", container.StateRunning, named, anonymous, folder, readOnly),
		task("stateless", container.StateRunning, readOnly, socket),
		task("paused", container.StatePaused),
		task("survived", container.StateRunning),
		{ID: "outsider", Names: []string{"/outsider"}, State: container.StateRunning, Mounts: []container.MountPoint{named}},
	}
	killed := []container.Summary{task("survived", container.StateRunning), task("killed", container.StateExited, named)}
	var got []string
	for _, c := range describeTasks(running, killed) {
		text := fmt.Sprintf("%s %s oom=%t", c.Name, c.State, c.OomKilled)
		for _, m := range c.Mounts {
			text += fmt.Sprintf(" %.4s:%s:%t", m.Source, m.Target, m.Anonymous)
		}
		got = append(got, text)
	}
	slices.Sort(got)
	want := []string{
		"db.1.killed EXITED oom=true",
		"db.1.paused PAUSED oom=false",
		"db.1.survived RUNNING oom=true",
		"db.1.writes RUNNING oom=false /srv:/a:false 0000:/b:true data:/c:false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
