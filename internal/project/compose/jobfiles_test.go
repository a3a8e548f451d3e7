package compose

import (
	"path/filepath"
	"testing"
)

func TestSharedFoldersDateAJob(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, dir, "migrations/1.sql", "x")
	write(t, dir, "app/seed.sql", "x")
	write(t, dir, "compose.yaml", `
services:
  migrate: {image: job, volumes: ["./migrations:/migrations"]}
  seed: {image: job, volumes: ["./app:/app"]}
  web:
    image: web
    volumes: ["./app:/app", "./migrations:/migrations:ro"]
    depends_on: {migrate: {condition: service_completed_successfully}, seed: {condition: service_completed_successfully}}
`)
	stack, err := Load(t.Context(), Options{Name: "shop", Compose: true, Files: []string{filepath.Join(dir, "compose.yaml")}})
	if err != nil {
		t.Fatal(err)
	}
	for i, dated := range []bool{true, true, false} {
		if s := stack.Services[i]; s.FilesChangedAt.IsZero() == dated {
			t.Errorf("the files of %s changed at %s", s.Spec.Annotations.Name, s.FilesChangedAt)
		}
	}
}
