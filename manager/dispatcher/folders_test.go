package dispatcher_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state/pair"
	"skep/model"
)

// What a swarmd says about the disk at /media/disk.
const (
	diskMounted = iota
	diskUnmounted
	swarmdSilent
	swarmdOlder
)

// ask answers a check of folders as c.disk says.
func (c *cluster) ask(ctx context.Context, m pair.Machine, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
	if request.GetCheckFolders() == nil {
		return ask(ctx, m, request)
	}
	reply := &skep.NodeFolders{}
	switch c.disk.Load() {
	case swarmdSilent:
		return nil, model.Errorf(model.Unavailable, "its swarmd is down")
	case swarmdOlder:
		return nil, model.Errorf(model.Unimplemented, "its swarmd does not know this request")
	case diskUnmounted:
		for _, folder := range request.GetCheckFolders().Folders {
			if claims.Within(folder, "/media/disk") {
				reply.Unmounted = append(reply.Unmounted, &skep.UnmountedFolder{Path: folder, MountPoint: "/media/disk"})
			}
		}
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Folders{Folders: reply}}, nil
}

func (c *cluster) pairedMachine() *machine {
	c.create(pair.WithRecord(&api.Node{Id: "engine", Spec: &api.NodeSpec{}}, pair.Record{Swarmd: "swarmd"}))
	c.create(pair.WithRecord(&api.Node{Id: "swarmd", Status: &api.NodeStatus{State: api.NodeStatus_DOWN}}, pair.Record{Engine: "engine"}))
	return c.machine("engine", func(*api.Task) fake.Script { return fake.Script{} })
}

func taskWithFolder(id, folder string) *api.Task {
	t := task(id, "engine")
	t.Spec.GetContainer().Mounts = []*api.Mount{claims.Bind(folder)}
	return t
}

func (c *cluster) expectWaitForDisk(id string, reached api.TaskState) {
	c.Helper()
	const want = "folder /media/disk/app is on the disk at /media/disk, which is not mounted"
	if got := c.task(id); got.Status.State != reached || !claims.AwaitsDisk(got) || !strings.HasPrefix(got.Status.Err, want) {
		c.Fatalf("got %v, want it %v and waiting for its disk", got.Status, reached)
	}
}

func TestTaskWaitsForItsDiskAndDelaysNoOther(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.disk.Store(diskUnmounted)
		defer c.pairedMachine().stop()
		c.create(taskWithFolder("late", "/media/disk/app"), taskWithFolder("stopped", "/media/disk/app"), taskWithFolder("other", "/srv/app"))
		c.untilState("other", api.TaskState_RUNNING)
		advance(time.Minute)
		c.expectWaitForDisk("late", api.TaskState_ASSIGNED)
		c.desire("stopped", api.TaskState_SHUTDOWN)
		c.untilState("stopped", api.TaskState_SHUTDOWN)

		c.disk.Store(swarmdSilent) // as while it restarts
		advance(10 * time.Second)
		c.disk.Store(diskUnmounted)
		advance(time.Minute)
		c.expectWaitForDisk("late", api.TaskState_ASSIGNED)
		c.disk.Store(diskMounted)
		c.untilState("late", api.TaskState_RUNNING)
	})
}

func TestTaskThatWasPreparedBeforeARebootWaitsForItsDisk(t *testing.T) {
	inBubble(t, func(c *cluster) {
		m := c.pairedMachine()
		defer func() { m.stop() }()
		prepared := taskWithFolder("prepared", "/media/disk/app")
		prepared.DesiredState = api.TaskState_READY
		c.create(prepared)
		c.untilState("prepared", api.TaskState_READY)
		m.stop()
		c.disk.Store(diskUnmounted)
		c.desire("prepared", api.TaskState_RUNNING)
		m.start()
		advance(time.Minute)
		c.expectWaitForDisk("prepared", api.TaskState_READY)
		c.disk.Store(diskMounted)
		c.untilState("prepared", api.TaskState_RUNNING)
	})
}

func TestTaskStartsWithoutAnAnswerAboutItsDisk(t *testing.T) {
	inBubble(t, func(c *cluster) {
		defer c.pairedMachine().stop()
		expect := func(id string, after time.Duration, want api.TaskState) {
			c.Helper()
			if advance(after); c.task(id).Status.State != want {
				c.Errorf("%s: got %v, want %v", id, c.task(id).Status, want)
			}
		}
		c.disk.Store(swarmdOlder)
		c.create(taskWithFolder("older", "/media/disk/app"))
		expect("older", 2*time.Second, api.TaskState_RUNNING)

		c.disk.Store(swarmdSilent)
		c.create(taskWithFolder("silent", "/media/disk/app"))
		expect("silent", 14*time.Second, api.TaskState_ASSIGNED)
		expect("silent", 3*time.Second, api.TaskState_RUNNING)
	})
}
