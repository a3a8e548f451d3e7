package docker_test

import (
	"fmt"
	"net/http"
	"testing"

	"skep/agent/exec/docker"
	"skep/internal/testing/fakeengine"
)

func TestEngineIsUpgradedWhileInUse(t *testing.T) {
	t.Parallel()
	engine := fakeengine.Start(t, "1.12", "1.41", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[]") })
	executor, err := docker.New(docker.Config{Host: "unix://" + engine.Socket, FilesDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer executor.Close()
	if _, err := executor.Tasks(); err != nil {
		t.Fatal(err)
	}
	engine.Upgrade("1.44", "1.52")
	if _, err := executor.Tasks(); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}
}
