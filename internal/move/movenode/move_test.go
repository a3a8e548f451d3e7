package movenode

import (
	"net/http"
	"path"
	"slices"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
)

func TestOnlyIdleContainersOfTasksGoWithTheirVolume(t *testing.T) {
	t.Parallel()
	ofTask := map[string]string{localengine.TaskIDLabel: "t"}
	for name, test := range map[string]struct {
		state   container.ContainerState
		labels  map[string]string
		deleted []string
	}{
		"finished":          {container.StateExited, ofTask, []string{"c", "data"}},
		"never started":     {container.StateCreated, ofTask, []string{"c", "data"}},
		"running":           {container.StateRunning, ofTask, nil},
		"paused":            {container.StatePaused, ofTask, nil},
		"outside the swarm": {container.StateCreated, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			var deleted []string
			fake := fakeengine.Start(t, "1.44", "1.52", func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				if r.Method == http.MethodDelete {
					deleted = append(deleted, path.Base(r.URL.Path))
				}
				w.WriteHeader(http.StatusNoContent)
			})
			engine, err := localengine.New(fake.Socket)
			if err != nil {
				t.Fatal(err)
			}
			defer engine.Close()
			err = removeVolume(t.Context(), engine, &localVolume{
				InspectedVolume: &skep.InspectedVolume{Volume: &skep.MovedVolume{Name: "data"}},
				containers:      []container.Summary{{ID: "c", Names: []string{"/db.1.t"}, Labels: test.labels, State: test.state}},
			})
			mu.Lock()
			defer mu.Unlock()
			if !slices.Equal(deleted, test.deleted) || (err == nil) != (test.deleted != nil) {
				t.Errorf("deleted %q with the error %v, want %q", deleted, err, test.deleted)
			}
		})
	}
}
