package plan

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/data/mounts"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
)

// This file finds the data that a service loses when one of its volumes or folders gets another target, or when it
// returns after a removal without one of its image volumes.

// displacedData returns a loss for each volume or folder that a service mounts at another path, while an image volume
// takes the path that it had. The image's program would then find none of its data.
func (s *simulation) displacedData(old, written *api.Service) []loss {
	name, task := store.NameOf(written), written.GetSpec().GetTask()
	var losses []loss
	for _, before := range lookup.MountsOf(old.GetSpec().GetTask()) {
		next := anonymous.MountAt(task, before.Target)
		givesWay := imagevolume.HasData(name, next) && next.Source != before.Source
		if !givesWay || !lookup.MountsSource(lookup.MountsOf(task), before.Source) {
			continue
		}
		volume := before.Source
		isOnOtherStorage := claims.KindOf(old, before) == claims.OtherVolume && volume != ""
		if held := s.claimsTo(name, before); len(held) > 0 {
			volume = held[0].Volume
		} else if !isOnOtherStorage {
			continue
		}
		replacement := "an empty volume"
		if held := s.claimsTo(name, next); len(held) > 0 {
			replacement = "the older data in " + claims.DataName(held[0].Volume)
		}
		// The loss is named after the service and the path. With the volume's name, accepting this loss would also accept
		// other losses of that name, such as abandoning a folder volume.
		losses = append(losses, loss{name + ":" + path.Clean(before.Target), fmt.Sprintf(
			"it would start with %s at %.200s, because the files no longer mount %s there; "+
				"unless you intend that, or have told its program to use another path, mount it there again",
			replacement, before.Target, claims.DataName(volume))})
	}
	return losses
}

// leftImageVolumes returns a loss for each image volume that a removed service had, and would not mount when it is
// deployed again. For example, the user removes a database and deploys it again with an image that no longer declares the
// VOLUME.
//
// A tmpfs at the volume's path is deliberate, and no loss. abandonedData reports the case in which a new volume replaces
// the image volume, and replacedVolumes checks a service that is still deployed.
func (d *dryDeployment) leftImageVolumes(old, written *api.Service) []loss {
	if old != nil || written == nil {
		return nil
	}
	name, spec := store.NameOf(written), written.GetSpec()
	mountChanges := d.mountChanges(old, written)
	isUnbuilt := strings.HasSuffix(spec.GetTask().GetContainer().GetImage(), state.UnbuiltTag)
	var losses []loss
	for _, source := range mounts.SourcesBeforeRemoval(d.sim.Before, spec) {
		next := mountInPlaceOf(spec, source)
		buildDecides := isUnbuilt && next.GetSource() == ""
		isProvisional := imagevolume.IsProvisional(source) && next != nil // see lostProvisionalData
		if buildDecides || isProvisional || next.GetType() == api.Mount_TMPFS || imagevolume.Is(name, next) {
			continue
		}
		for _, c := range d.sim.claimsTo(name, &api.Mount{Source: source}) {
			replacesIt := func(e mountChange) bool {
				takesItsPlace := next.GetSource() == "" || e.newSource == anonymous.SourceInSlot(next, c.Slot)
				return e.abandoned.Source == c.Source && takesItsPlace && !e.mayHaveCopy
			}
			keepsData := anonymous.ClaimedMount(spec, c) != nil || d.carriedImageVolumes[c.Volume]
			if !anonymous.IsClaim(c) || keepsData || slices.ContainsFunc(mountChanges, replacesIt) {
				continue
			}
			losses = append(losses, d.lossOfImageVolume(c, source, next))
		}
	}
	return losses
}

// lossOfImageVolume explains why a service would lack the data of c. source is the name that its mount had, and next is
// the mount that takes its path, or nil.
func (d *dryDeployment) lossOfImageVolume(c *skep.VolumeClaim, source string, next *api.Mount) loss {
	var cause, remedy string
	switch {
	case d.filledVolumes[c.Volume] != "":
		cause, remedy = fmt.Sprintf("volume %s has other files already", next.Source), "mount a volume with a new name there"
	case next.GetSource() != "":
		cause = fmt.Sprintf("the files mount %s at %.200s instead", claims.DataName(next.Source), next.Target)
		remedy = "remove that mount or give it another target"
	case d.FactsOf(c.Service).GetImage() == nil:
		cause, remedy = "its image cannot be read", "deploy again once the image is available"
	default:
		cause, remedy = "nothing declares that volume any more", "deploy the image and the mounts that it had"
	}
	return loss{c.Volume, fmt.Sprintf(
		`%s would start without its data in %s, because %s; to keep the data, %s, or mount a volume with 'name: "%s"' at its path`,
		claims.SlotName(c), claims.DataName(c.Volume), cause, remedy, source)}
}

// mountInPlaceOf returns the mount in spec whose target is the path encoded in source, the name of an image volume. It
// returns nil if there is no such mount.
func mountInPlaceOf(spec *api.ServiceSpec, source string) *api.Mount {
	for _, m := range lookup.MountsOf(spec.GetTask()) {
		if imagevolume.Is(spec.GetAnnotations().GetName(), &api.Mount{Type: api.Mount_VOLUME, Source: source, Target: m.Target}) {
			return m
		}
	}
	return nil
}

// claimsTo returns the claims of a service to the current data of a mount.
func (s *simulation) claimsTo(service string, m *api.Mount) (held []*skep.VolumeClaim) {
	for _, c := range s.claimsBefore() {
		if c.Service == service && anonymous.Matches(c, m) && claims.StateOf(c).Places() {
			held = append(held, c)
		}
	}
	return held
}
