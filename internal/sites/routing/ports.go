package routing

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// matchPorts makes the tasks of a route agree with its port labels. While an update changes the port of a project's
// service, Traefik gets the old tasks and the previous port until a new task serves, and then only the new tasks.
func matchPorts(svc *api.Service, tasks []*api.Task) (_ []*api.Task, previous map[string]string) {
	previous = otherPorts(svc, svc.GetPreviousSpec().GetAnnotations())
	if len(previous) == 0 || !replacesTasks(svc) || !state.IsProject(svc.Spec) {
		return tasks, nil
	}
	onNewPort := only(tasks, func(t *api.Task) bool { return len(otherPorts(svc, t.GetServiceAnnotations())) == 0 })
	if len(onNewPort) > 0 {
		return onNewPort, nil
	}
	return tasks, previous
}

// replacesTasks reports whether svc has an update that is unfinished or about to begin.
func replacesTasks(svc *api.Service) bool {
	if svc.UpdateStatus == nil {
		return !proto.Equal(svc.Spec.GetTask().GetContainer(), svc.PreviousSpec.GetTask().GetContainer())
	}
	return model.Updating(svc) || model.UpdatePaused(svc)
}

// otherPorts returns the port labels of an earlier version of svc for which svc has another value.
func otherPorts(svc *api.Service, earlier *api.Annotations) map[string]string {
	ports := map[string]string{}
	for key, port := range earlier.GetLabels() {
		current, kept := svc.GetSpec().GetAnnotations().GetLabels()[key]
		if kept && current != port && strings.HasSuffix(strings.ToLower(key), "."+portOption) {
			ports[key] = port
		}
	}
	return ports
}
