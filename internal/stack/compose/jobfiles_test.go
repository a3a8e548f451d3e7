package compose

import (
	"path/filepath"
	"testing"
)

func TestOnlySourcesDateAJob(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, dir, "migrations/1.sql", "x")
	write(t, dir, "data/rows", "x")
	write(t, dir, "compose.yaml", `
services:
  migrate: {image: job, volumes: ["./migrations:/migrations", "./data:/data"]}
  seed: {image: job, volumes: ["./data:/data"]}
  web:
    image: web
    volumes: ["./data:/data", "./migrations:/migrations:ro"]
    depends_on: {migrate: {condition: service_completed_successfully}, seed: {condition: service_completed_successfully}}
`)
	stack, err := Load(t.Context(), Options{Name: "shop", Compose: true, Files: []string{filepath.Join(dir, "compose.yaml")}})
	if err != nil {
		t.Fatal(err)
	}
	for i, dated := range []bool{true, false, false} {
		if s := stack.Services[i]; s.FilesChangedAt.IsZero() == dated {
			t.Errorf("the files of %s changed at %s", s.Spec.Annotations.Name, s.FilesChangedAt)
		}
	}
}
