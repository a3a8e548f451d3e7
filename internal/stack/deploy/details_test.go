package deploy

import (
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
)

func TestUnattendedDeployEndsWithTheFailedTasksLines(t *testing.T) {
	t.Parallel()
	d := &skep.StackDeploy{
		Outcome: skep.StackDeploy_FAILED, FailedService: "web", Unattended: &skep.UnattendedDeploy{},
		Services: []*skep.DeployedService{{Name: "web", Id: "web", FailedTaskId: "web"}, {Name: "db", Id: "db", Suspected: true}},
	}
	tasksOf := func(id string) []*api.Task {
		return []*api.Task{{Id: id, Status: &api.TaskStatus{State: api.TaskState_RUNNING}}}
	}
	read := converge.Reader{
		Logs: func(id string, _ int, _ time.Time) (string, error) {
			return strings.Repeat("x", 5000) + "\nthe end of " + id, nil
		},
		CheckOutput: func(string) string { return "" },
	}
	if got := LastLines(Details(d, tasksOf, read)); got != "  | the end of web" {
		t.Errorf("got %q", got)
	}
	if got := LastLines("first\n" + strings.Repeat("x", 5000)); got != strings.Repeat("x", 4000) {
		t.Errorf("one long line gives %.20q, of %d bytes", got, len(got))
	}
}
