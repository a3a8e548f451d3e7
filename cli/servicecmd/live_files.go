package servicecmd

import (
	"context"
	"fmt"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/data/claims"
	"skep/internal/sys/escape"
	"skep/model"
)

// DeployLiveFilesAdvice returns liveFilesAdvice for each service that has held up d.
func DeployLiveFilesAdvice(ctx context.Context, a *command.App, d *skep.StackDeploy) string {
	var advice strings.Builder
	for _, s := range d.Services {
		timedOut := d.Outcome == skep.StackDeploy_TIMED_OUT && !s.Finished
		if s.Failed || s.Name == d.FailedService || timedOut {
			advice.WriteString(liveFilesAdvice(ctx, a, s.Id, d.Rollback))
		}
	}
	return advice.String()
}

// liveFilesAdvice returns a line to append to the error of a failed rollback, which names the bind mounts of a service.
// Unless isRollback is set, the service's own rollback must be unfinished. The result may be "".
func liveFilesAdvice(ctx context.Context, a *command.App, serviceID string, isRollback bool) string {
	control, err := a.Conn.Control()
	if err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, failureBudget)
	defer cancel()
	response, _ := control.GetService(ctx, &api.GetServiceRequest{ServiceId: serviceID}) // the failure matters more
	svc := response.GetService()
	if !isRollback && !model.RollingBack(svc) && !model.WasRollingBack(svc) {
		return ""
	}
	var paths []string
	for _, m := range svc.GetSpec().GetTask().GetContainer().GetMounts() {
		if claims.KindOf(svc, m) == claims.Folder {
			paths = append(paths, m.Source)
		}
	}
	if len(paths) == 0 {
		return ""
	}
	return "\n" + escape.Line(fmt.Sprintf("A plain rollback does not restore the live files of %s: %s. "+
		"If one was edited, correct it on the node and run 'swarmctl service restart %[1]s'.", command.ServiceName(svc), strings.Join(paths, ", ")))
}
