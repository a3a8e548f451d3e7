package imagechoice

import (
	"testing"

	"skep/api"
	"skep/api/skep"
)

func TestEachRowOfTheBuildTableDecides(t *testing.T) {
	t.Parallel()
	changes := map[string]func(*BuildFacts){
		"the user asks for new images":                        func(f *BuildFacts) { f.Mode = PullAlways },
		"no service with data comes from Compose":             func(f *BuildFacts) { f.Containers[0].HasData = false },
		"a removed stack has run another image since Compose": func(f *BuildFacts) { f.Containers[0].TaskImage = "postgres:18" },
		"a source is newer than the containers":               func(f *BuildFacts) { f.NewerSource = "Dockerfile" },
		"this machine lacks the image of a service with data": func(f *BuildFacts) { f.Moving[0].HasImage = false },
		"any other": func(f *BuildFacts) {
			f.Containers[0].TaskImage = "the image from Compose, shipped"
			f.Moving[0].RanAsTask = true
		},
	}
	want := []string{"build", "build", "build", "build and say why", "refuse", "keep"}
	for i, r := range buildTable() {
		container := &skep.ComposeBuild{Service: "db", ImageId: "a", HasData: true}
		spec := &api.ServiceSpec{Annotations: &api.Annotations{Name: "shop_db"}, Task: &api.TaskSpec{}}
		facts := BuildFacts{
			Stack: "shop", Containers: []*skep.ComposeBuild{container},
			Moving: []Moving{{Spec: spec, Container: container, HasImage: true}},
		}
		changes[r.name](&facts)
		choice, err := facts.Choose()
		got := map[BuildReason]string{BuildAsUsual: "build", BuildNewerSource: "build and say why", KeepComposeImage: "keep"}[choice.Reason]
		if err != nil {
			got = "refuse"
		}
		if got != want[i] {
			t.Errorf("%s: got %q, want %q", r.name, got, want[i])
		}
	}
}
