package stackcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

// keptDataLines says which nodes have the data of services, and which have other copies. A deploy user sees the
// claims only while the services exist. It leaves out the volumes that are to be deleted.
func keptDataLines(ctx context.Context, a *command.App, services []*api.Service, deleted []*skep.StackVolume) ([]string, error) {
	hasMounts := func(s *api.Service) bool { return len(s.GetSpec().GetTask().GetContainer().GetMounts()) > 0 }
	if !slices.ContainsFunc(services, hasMounts) {
		return nil, nil
	}
	listed, err := skep.NewVolumeClaimsClient(a.Conn.GRPC).ListClaims(ctx, &skep.ListClaimsRequest{})
	var current, others []string
	for _, c := range listed.GetClaims() {
		if slices.ContainsFunc(deleted, func(v *skep.StackVolume) bool { return v.Name == c.Volume && v.Hostname == c.Hostname }) {
			continue
		}
		for _, s := range services {
			m, copyState := anonymous.ClaimedMount(s.GetSpec(), c), claims.StateOf(c)
			if m == nil || copyState == claims.Discarded || copyState == claims.Lost {
				continue
			}
			place := claims.DataName(c.Volume) + " on " + c.Hostname
			if copyState.Left() || copyState.Contradicted() {
				others = append(others, fmt.Sprintf("Do not use %s as the current data of %s: it is %s", place, claims.SlotName(c), copyState))
			} else {
				current = append(current, fmt.Sprintf("Kept %s, with the data of %s in %s", place, claims.SlotName(c), m.Target))
			}
		}
	}
	return append(current, others...), err
}

// imageTagLines returns the commands that make Compose run the images of a project's services. A node pulls by digest,
// so its tag may still name an older image.
func imageTagLines(services []*api.Service, tasks []*api.Task) (lines []string) {
	images := map[string][]string{} // by tag
	for _, s := range services {
		tag := s.Spec.GetAnnotations().GetLabels()[compose.ImageLabel]
		for _, image := range imagesInUse(s, tasks) {
			// After a failed update, a task may run another tag, whose image must not get this one.
			own := tag
			if name, _, _ := strings.Cut(image, "@"); !state.IsShipped(image) {
				own = name
			}
			wasResolved := strings.Contains(image, "@") && tag != "" && !strings.Contains(tag, "@")
			if wasResolved && state.IsProject(s.Spec) {
				images[own] = append(images[own], image)
			}
		}
	}
	for _, tag := range output.SortedKeys(images) {
		distinct, prefix := slices.Compact(slices.Sorted(slices.Values(images[tag]))), "  "
		if len(distinct) > 1 {
			prefix = "  # several images ran with this tag, so choose one: "
		}
		for _, image := range distinct {
			lines = append(lines, prefix+"docker tag "+escape.Argument(image)+" "+escape.Argument(tag))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return append([]string{"To run this project under Compose, first tag the images that ran, or Compose may start older ones:"}, lines...)
}

// imagesInUse returns the images of the running tasks of s, or else that of its spec, and the one before a failed update.
func imagesInUse(s *api.Service, tasks []*api.Task) (images []string) {
	for _, t := range tasks {
		if t.ServiceId == s.Id && t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.DesiredState) {
			images = append(images, t.Spec.GetContainer().GetImage())
		}
	}
	if len(images) == 0 {
		images = []string{s.Spec.GetTask().GetContainer().GetImage()}
	}
	if s.GetUpdateStatus().GetState() == api.UpdateStatus_PAUSED {
		images = append(images, s.PreviousSpec.GetTask().GetContainer().GetImage())
	}
	return images
}
