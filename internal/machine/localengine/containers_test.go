package localengine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/internal/state"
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
		task("saved", container.StatePaused),
		task("survived", container.StateRunning),
		task("recovered", container.StateRunning),
		{ID: "outsider", Names: []string{"/outsider"}, State: container.StateRunning, Mounts: []container.MountPoint{named}},
	}
	var kills memoryKills
	kills.latest.Store("survived", time.Now())
	kills.latest.Store("recovered", time.Now().Add(-state.KillMemory))
	var got []string
	for _, c := range describeTasks(&listing{running: running, pausedByBackup: []string{"saved"}}, &kills) {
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

func TestOnlyARecentKillExplainsAnExit(t *testing.T) {
	t.Parallel()
	finished := time.Now()
	for name, c := range map[string]struct {
		flagged, want bool
		before        time.Duration // 0 if there was no event
	}{
		"killed by a user":       {},
		"only the flag":          {flagged: true, want: true},
		"only the event":         {before: time.Second, want: true},
		"lost a worker long ago": {flagged: true, before: time.Hour},
	} {
		var kills memoryKills
		if c.before > 0 {
			kills.latest.Store("c", finished.Add(-c.before))
		}
		exit := &container.State{OOMKilled: c.flagged, FinishedAt: finished.Format(time.RFC3339Nano)}
		if got := kills.ended(container.InspectResponse{ID: "c", State: exit}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
