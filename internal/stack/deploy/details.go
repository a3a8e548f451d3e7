package deploy

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/workload/converge"
)

// maxDetailed limits the services whose output is quoted at one time.
const maxDetailed = 3

// Details returns [converge.Details] for the service that has failed a deploy, for those that it awaited at its timeout,
// or for those whose site is not up yet. It adds the output of the suspected services.
func Details(d *skep.StackDeploy, tasksOf func(serviceID string) []*api.Task, read converge.Reader) string {
	var text string
	detailed := 0
	for _, s := range d.Services {
		failed := d.Outcome == skep.StackDeploy_FAILED && s.Name == d.FailedService
		late := d.Outcome == skep.StackDeploy_TIMED_OUT && !s.Finished
		taskID := s.FailedTaskId
		for _, st := range d.CheckedSites {
			if st.Service == s.Name && st.TaskId != "" && d.Outcome == skep.StackDeploy_SUCCEEDED {
				late, taskID = true, st.TaskId
			}
		}
		if s.Id == "" || !failed && !late {
			continue
		}
		tasks := tasksOf(s.Id)
		for _, id := range WorkingGuests(s) {
			tasks = append(tasks, slices.DeleteFunc(tasksOf(id), func(t *api.Task) bool { return t.Id != taskID })...)
		}
		if t := converge.FailedTask(tasks, taskID, s.WrittenAt.AsTime()); t != nil && detailed < maxDetailed {
			text += converge.Details(d.Cause+s.Text, t, read)
			detailed++
		}
	}
	for _, s := range d.Services {
		if !s.Suspected || d.Outcome != skep.StackDeploy_FAILED || detailed >= maxDetailed {
			continue
		}
		if t := converge.NewestStarted(tasksOf(s.Id)); t != nil {
			text += "\n" + converge.LastOutput(t, read)
			detailed++
		}
	}
	return text
}
