package plan

import (
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/object"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/imagevolume"
	"skep/internal/volumes/mounts"
	"skep/internal/volumes/unnamed"
	"skep/store"
)

// This file finds the data that a service loses when one of its volumes or folders gets another target.

// displacedData returns a loss for each volume or folder that a service mounts at another path, while an image volume
// takes the path that it had. The image's program would then find none of its data.
func (s *simulation) displacedData(old, written *api.Service) []loss {
	name, task := store.NameOf(written), written.GetSpec().GetTask()
	var losses []loss
	for _, before := range object.MountsOf(old.GetSpec().GetTask()) {
		next := unnamed.MountAt(task, before.Target)
		givesWay := imagevolume.HasData(name, next) && next.Source != before.Source
		if !givesWay || !object.MountsSource(object.MountsOf(task), before.Source) {
			continue
		}
		held := s.claimsTo(name, before)
		if len(held) == 0 {
			continue
		}
		// The name of the volume would not do: accepting that also gives up the volume of a project's folder.
		losses = append(losses, loss{name + ":" + path.Clean(before.Target), fmt.Sprintf(
			"it would start with an empty volume at %.200s, because the files no longer mount %s there; "+
				"unless you have told its program to use another path, mount it there again",
			before.Target, claims.DataName(held[0].Volume))})
	}
	return losses
}

// coveredImageVolumes returns a loss for each image volume of a removed service whose path one of its other volumes or
// folders would take. exchangedVolumes reports that for a deployed service, and abandonedData for a new volume.
func (s *simulation) coveredImageVolumes(old, written *api.Service) []loss {
	if old != nil {
		return nil
	}
	name := store.NameOf(written)
	var losses []loss
	for _, c := range s.claimsBefore() {
		if c.Service != name || !claims.StateOf(c).Places() || unnamed.ClaimedMount(written.GetSpec(), c) != nil {
			continue
		}
		last := mounts.LastSources(s.Before, c)
		for _, m := range object.MountsOf(written.GetSpec().GetTask()) {
			wasAtTarget := func(source string) bool {
				earlier := &api.Mount{Type: api.Mount_VOLUME, Source: source, Target: m.Target}
				return imagevolume.Is(name, earlier) && unnamed.Matches(c, earlier)
			}
			wasElsewhere := m.Source != "" && slices.Contains(last, m.Source)
			if wasElsewhere && slices.ContainsFunc(last, wasAtTarget) {
				losses = append(losses, loss{c.Volume, fmt.Sprintf("%s would start without %s, which has its data in %.200s, "+
					"because the files mount something else there; to keep the data, restore the mounts that it had",
					claims.SlotName(c), claims.DataName(c.Volume), m.Target)})
			}
		}
	}
	return losses
}

// claimsTo returns the claims of a service to the current data of a mount.
func (s *simulation) claimsTo(service string, m *api.Mount) (held []*skep.VolumeClaim) {
	for _, c := range s.claimsBefore() {
		if c.Service == service && unnamed.Matches(c, m) && claims.StateOf(c).Places() {
			held = append(held, c)
		}
	}
	return held
}
