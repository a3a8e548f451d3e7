package history

import (
	"testing"

	"skep/api"
	"skep/api/skep"
)

func TestPartialDeployKeepsTheDependencyOnARemovedJob(t *testing.T) {
	t.Parallel()
	web := &api.ServiceSpec{Annotations: &api.Annotations{Name: "web"}}
	before := &skep.StackService{Spec: web, DependsOn: []*skep.StackDependency{{Service: "migrate"}, {Service: "dropped"}}}
	h := history{present: &skep.StackContent{Services: []*skep.StackService{before}}}
	content := &skep.StackContent{Services: []*skep.StackService{{Spec: web}}}
	h.keepOrder(content, nil, []string{"migrate", "web"})
	if got := content.Services[0].DependsOn; len(got) != 1 || got[0].Service != "migrate" {
		t.Errorf("got %v, want only migrate", got)
	}
}
