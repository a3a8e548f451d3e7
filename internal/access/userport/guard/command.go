package guard

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// CheckBackupCommand returns a Denied error unless the user who set the backup command of a service could have deployed
// one of its tasks. The command can use everything that the task has, and an update that fails leaves a task with
// rights that the author of the label may lack.
//
// The author is not recorded. But every write of a spec is checked as a whole, so the author could deploy the task
// spec that was stored with the label, and any that needs no grant.
func CheckBackupCommand(s *store.Snapshot, service *api.Service, task *api.Task) error {
	command := state.BackupCommand(service.GetSpec().GetAnnotations().GetLabels())
	for _, spec := range []*api.ServiceSpec{service.GetSpec(), service.GetPreviousSpec()} {
		if slices.Equal(state.BackupCommand(spec.GetAnnotations().GetLabels()), command) && runsAs(task, spec) {
			return nil
		}
	}
	anyDeployer := &rights.Caller{Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{rights.SubjectOf(service).Stack}}}
	if checkSpec(anyDeployer, s, &api.ServiceSpec{Annotations: service.GetSpec().GetAnnotations(), Task: task.GetSpec()}) == nil {
		return nil
	}
	name := store.NameOf(service)
	return model.Errorf(model.Denied, "the backup command was refused, because task %s is from before the label %s and may have "+
		"more rights than its author: finish the update of service %s, or undo it; see 'swarmctl service explain %s'",
		task.GetId(), state.BackupCommandLabel, name, name)
}

// runsAs reports whether a task has the task spec of a service. A new placement need not replace it.
func runsAs(task *api.Task, spec *api.ServiceSpec) bool {
	if spec.GetTask() == nil || task.GetSpec() == nil {
		return false
	}
	actual := model.Shallow(task.GetSpec())
	actual.Placement = spec.GetTask().GetPlacement()
	return model.SameTask(actual, spec.GetTask())
}
