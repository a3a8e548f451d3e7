package csi

import (
	"path/filepath"
	"testing"

	"skep/internal/plugin/plugintest"
)

func TestDriversSurviveEngineOutage(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	plugintest.Start(t, m.drivers, "dir", "here")
	v, _ := m.agent()
	v.drivers.finder.Engine = "unix://" + filepath.Join(t.TempDir(), "stopped.sock")
	<-v.drivers.probe("dir")
	if infos := v.Describe(t.Context()); len(infos) != 1 {
		t.Errorf("without the engine, the socket driver is described as %v", infos)
	}

	v, _ = m.agent()
	<-v.drivers.probe("dir")
	v.drivers.finder.Dir, v.drivers.finder.Engine = "", "unix://"+filepath.Join(t.TempDir(), "stopped.sock")
	v.drivers.listed = []string{"dir"} // as if the engine had listed it before it stopped
	if infos := v.Describe(t.Context()); len(infos) != 1 {
		t.Errorf("without the engine, the managed driver is described as %v", infos)
	}
}
