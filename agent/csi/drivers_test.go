package csi

import (
	"os"
	"path/filepath"
	"testing"

	"skep/plugin"
	"skep/plugin/plugintest"
)

func TestDriversSurviveAnUnreadableDirectory(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	plugintest.Start(t, m.drivers, "dir", "here")
	notADirectory := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(notADirectory, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	v, _ := m.agent()
	<-v.drivers.probe("dir")
	if _, err := v.drivers.list(); err != nil {
		t.Fatal(err)
	}
	v.drivers.dir = plugin.Dir(notADirectory)
	if infos := v.Describe(t.Context()); len(infos) != 1 {
		t.Errorf("the driver is described as %v", infos)
	}
}
