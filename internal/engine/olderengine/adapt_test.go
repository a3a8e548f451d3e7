package olderengine

import (
	"testing"

	"skep/api"
)

func engine(version string) *api.Node {
	return &api.Node{Description: &api.NodeDescription{Hostname: "a", Engine: &api.EngineDescription{EngineVersion: version}}}
}

func taskWith(c *api.ContainerSpec) *api.Task {
	return &api.Task{Id: "t1", Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}
}

func TestOnlyAnOlderAgentGetsStandIns(t *testing.T) {
	t.Parallel()
	stored := taskWith(&api.ContainerSpec{OomScoreAdj: -500, Mounts: []*api.Mount{
		{Type: api.Mount_TMPFS, Target: "/tmp", TmpfsOptions: &api.Mount_TmpfsOptions{Options: `[["exec"]]`, SizeBytes: 1024}},
		{Type: api.Mount_TMPFS, Target: "/run"},
	}})
	c := Adapt(engine("26.1.5+dfsg1"), stored).Spec.GetContainer()
	if got := c.Mounts[0].GetVolumeOptions().GetDriverConfig().GetOptions()["o"]; got != "nosuid,nodev,mode=1777,size=1024" {
		t.Errorf("got the mount %v", c.Mounts[0])
	}
	if c.Mounts[1].Type != api.Mount_TMPFS || stored.Spec.GetContainer().Mounts[0].Type != api.Mount_TMPFS {
		t.Error("another mount, or the stored task, has changed")
	}
	if label := c.Labels[OOMScoreLabel]; ParseOOMScore(label, "t1") != -500 || ParseOOMScore(label, "t2") != 0 {
		t.Errorf("got the label %q, which must count only for its own task", label)
	}
	if Adapt(engine("27.0.1"), stored) != stored {
		t.Error("a recent engine gets another task")
	}
}

func TestSharedMemoryIsOpenToAll(t *testing.T) {
	t.Parallel()
	for mode, want := range map[uint32]uint32{0: 0o1777, 0o700: 0o700} {
		m := &api.Mount{Type: api.Mount_TMPFS, Target: "/dev/shm", TmpfsOptions: &api.Mount_TmpfsOptions{Mode: mode}}
		sent := Adapt(engine("29.1.3"), taskWith(&api.ContainerSpec{Mounts: []*api.Mount{m}}))
		if got := sent.Spec.GetContainer().Mounts[0].TmpfsOptions.Mode; got != want {
			t.Errorf("mode %o: got %o", mode, got)
		}
	}
}

func TestASubpathNeedsDocker261(t *testing.T) {
	t.Parallel()
	task := taskWith(&api.ContainerSpec{Mounts: []*api.Mount{{VolumeOptions: &api.Mount_VolumeOptions{Subpath: "a"}}}})
	for version, works := range map[string]bool{"20.10.24+dfsg1": false, "26.0.2": false, "26.1.0": true, "27.0.1": true} {
		if got := SubpathWarning([]*api.Node{engine(version)}, task.Spec); (got == "") != works {
			t.Errorf("%s: got %q", version, got)
		}
	}
}
