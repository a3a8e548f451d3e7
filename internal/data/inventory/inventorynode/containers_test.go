package inventorynode

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/mount"

	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/internal/state"
)

func TestDescribeTasks(t *testing.T) {
	t.Parallel()
	task := func(id string, state container.ContainerState, mounts ...container.MountPoint) container.Summary {
		return container.Summary{
			ID: id, Names: []string{"/db.1." + id}, Labels: map[string]string{localengine.TaskIDLabel: id}, State: state, Mounts: mounts,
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
		task("saved", container.StatePaused),
		task("survived", container.StateRunning),
		task("recovered", container.StateRunning),
		{ID: "outsider", Names: []string{"/outsider"}, State: container.StateRunning, Mounts: []container.MountPoint{named}},
	}
	var kills taskcontainer.MemoryKills
	kill := func(id string, at time.Time) {
		actor := events.Actor{ID: id, Attributes: map[string]string{localengine.TaskIDLabel: id, "name": "db.1." + id}}
		kills.Record(events.Message{Type: events.ContainerEventType, Action: events.ActionOOM, Actor: actor, TimeNano: at.UnixNano()})
	}
	kill("survived", time.Now())
	kill("recovered", time.Now().Add(-state.KillMemory))
	var got []string
	for _, c := range describeTasks(&localengine.Listing{Running: running, PausedByBackup: []string{"saved"}}, &kills) {
		text := fmt.Sprintf("%s %s oom=%t", c.Name, c.State, c.OomKilled)
		for _, m := range c.Mounts {
			text += fmt.Sprintf(" %.4s:%s:%t", m.Source, m.Target, m.Anonymous)
		}
		got = append(got, text)
	}
	slices.Sort(got)
	want := []string{
		"db.1.paused PAUSED oom=false",
		"db.1.survived RUNNING oom=true",
		"db.1.writes RUNNING oom=false /srv:/a:false 0000:/b:true data:/c:false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
