package compose

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
)

func loadShop(t *testing.T, dir, file string, asProject bool, swarm Swarm) *Stack {
	t.Helper()
	write(t, dir, "compose.yaml", file)
	stack, err := Load(t.Context(), Options{
		Name: "shop", Compose: asProject, Files: []string{filepath.Join(dir, "compose.yaml")}, Swarm: func(string) Swarm { return swarm },
	})
	if err != nil {
		t.Fatal(err)
	}
	return stack
}

func TestMountsAreExcludedByTheirNamesInTheFile(t *testing.T) {
	t.Parallel()
	const file = `services:
  app:
    image: app
    volumes: ["./media:/out/1", "cache:/out/2", "/srv/films:/out/3", "./cache:/in/1", "data:/in/2"]
    deploy: {labels: {skep.backup.exclude: "./media/, cache, /srv/films, dta, /in/2"}}
  web: {image: web, volumes: ["cache:/cache"]}
volumes: {data: {}, cache: {name: other}}
`
	for _, mode := range []struct{ project, remote bool }{{false, false}, {true, false}, {true, true}} {
		stack := loadShop(t, t.TempDir(), file, mode.project, Swarm{Remote: mode.remote})
		app := &api.Service{Spec: stack.Services[0].Spec}
		for _, m := range app.Spec.Task.GetContainer().Mounts {
			if claims.Excluded(app, m) != strings.HasPrefix(m.Target, "/out") {
				t.Errorf("%+v: wrong decision on %s by %v", mode, m.Source, app.Spec.Annotations.Labels)
			}
		}
		warnings := fmt.Sprint(stack.Warnings)
		for _, want := range []string{"dta: name the source", "/in/2: name the source", "service shop_web still saves other"} {
			if !strings.Contains(warnings, want) || strings.Count(warnings, "does not leave out") != 3 {
				t.Errorf("%+v: got %s, want three warnings, with %q", mode, warnings, want)
			}
		}
	}
}

func TestTheProjectsListDecidesOnOtherDataOnlyIfItWasDeployedSo(t *testing.T) {
	t.Parallel()
	for _, file := range []string{
		`services: {app: {image: app, volumes: ["./data:/a", "/srv:/b"], deploy: {mode: replicated-job}}}`,
		`{services: {app: {image: app, volumes: ["./data:/a", "nas:/b"]}}, volumes: {nas: {driver_opts: {type: nfs}}}}`,
	} {
		dir := t.TempDir()
		spec := loadShop(t, dir, file, true, Swarm{}).Services[0].Spec
		if state.BackupPathsChosen(spec.Annotations.Labels) {
			t.Errorf("a new service leaves data out: %s", file)
		}
		spec.Annotations.Labels[state.BackupPathsLabel] = filepath.Join(dir, "data")
		again := loadShop(t, dir, file, true, Swarm{Services: map[string]*api.ServiceSpec{"shop_app": spec}}).Services[0].Spec
		if !state.BackupPathsChosen(again.Annotations.Labels) {
			t.Errorf("a deployed service changes: %s", file)
		}
	}
}
