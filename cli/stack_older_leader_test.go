package cli

import (
	"strings"
	"testing"

	"skep/api"
	"skep/internal/stack/stacktest"
	"skep/internal/volumes/imagevolume"
)

func TestAnOlderLeaderTakesNoImageVolume(t *testing.T) {
	t.Parallel()
	deployed, spec := stacktest.ContainerService("app_db", "db", 1), stacktest.ContainerService("app_db", "db", 1)
	if err := checkImageVolumesStay(nil, spec); err != nil {
		t.Errorf("a new service: %v", err)
	}
	imagevolume.Set(deployed, imagevolume.Mount(deployed, "/data"))
	if err := checkImageVolumesStay(deployed, spec); err == nil || !strings.Contains(err.Error(), `name: "app_db.{{.Task.Slot}}.data"`) {
		t.Errorf("got %v, want the lines that name the volume", err)
	}
	imagevolume.Set(spec, &api.Mount{Type: api.Mount_VOLUME, Source: "app_db.{{.Task.Slot}}.data", Target: "/data"})
	if err := checkImageVolumesStay(deployed, spec); err != nil {
		t.Errorf("with those lines: %v", err)
	}
}
