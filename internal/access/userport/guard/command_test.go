package guard

import (
	"testing"

	"skep/api"
	"skep/internal/state"
)

func TestBackupCommandNeedsATaskThatItsAuthorCouldDeploy(t *testing.T) {
	t.Parallel()
	const privileged, plain, broken = `task{container{mounts{source:"/"}}}`, ``, `task{container{image:"broken"}}`
	spec := func(task, command string) *api.ServiceSpec {
		spec := Service(t, "shop", "shop_web", task)
		spec.Annotations.Labels[state.BackupCommandLabel] = command
		return spec
	}
	s := swarm(t).Read()
	for name, c := range map[string]struct {
		task              string
		current, previous *api.ServiceSpec
		want              string
	}{
		"stored with the task":      {privileged, spec(privileged, "dump"), nil, ""},
		"with a new placement":      {privileged, Merged(t, spec(privileged, "dump"), `task{placement{max_replicas:1}}`), nil, ""},
		"kept by a failing update":  {privileged, spec(broken, "dump"), spec(privileged, "dump"), ""},
		"set by a failing update":   {privileged, spec(broken, "cat /host"), spec(privileged, "dump"), "was refused"},
		"set two updates ago":       {privileged, spec(broken, "cat /host"), spec(plain, "cat /host"), "was refused"},
		"in a task without a grant": {plain, spec(broken, "dump"), spec(plain, "other"), ""},
	} {
		task := &api.Task{Spec: Service(t, "shop", "shop_web", c.task).Task}
		wantError(t, name, CheckBackupCommand(s, &api.Service{Spec: c.current, PreviousSpec: c.previous}, task), c.want)
	}
}
