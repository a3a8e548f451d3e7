package revision

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/store"
)

// ServiceImage is an image that a service has had.
type ServiceImage struct{ Service, Image string }

// ImageChoices returns when a deploy of a stack has last changed a service to an image. The oldest kept revision counts as
// a change. A rollback counts only for an image that no other revision has, because it returns to an earlier choice.
func ImageChoices(s *store.Snapshot, stack string) map[ServiceImage]*timestamppb.Timestamp {
	chosenAt := map[ServiceImage]*timestamppb.Timestamp{}
	previous := map[string]string{}
	for _, r := range All(s, stack) {
		content, _ := Content(s, stack, r) // nil if it was not kept
		for _, service := range content.GetServices() {
			choice := ServiceImage{Service: service.GetSpec().GetAnnotations().GetName(), Image: imageOf(service.GetSpec())}
			isChange := previous[choice.Service] != choice.Image && !r.Rollback
			if isChange || chosenAt[choice] == nil {
				chosenAt[choice] = r.Time
			}
			previous[choice.Service] = choice.Image
		}
	}
	return chosenAt
}
