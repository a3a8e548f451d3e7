package plan

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
)

// This file protects the named volumes of a service that returns to the swarm from the Compose project STACK-outside. That
// is the project in which a user keeps running, with Compose, the services that the swarm cannot run.

// lostOutsideVolumes returns a loss for each new volume that would replace a volume of the project STACK-outside. For
// example, the data is in shop-outside_db, and the service would start with the empty shop_db.
func (s *simulation) lostOutsideVolumes(old, written *api.Service) (losses []loss) {
	stack := claims.StackOf(written)
	for _, m := range lookup.MountsOf(written.GetSpec().GetTask()) {
		key, ofStack := strings.CutPrefix(m.Source, stack+"_")
		isNamedBySkep := compose.IsFolderVolume(stack, m.Source) || imagevolume.Is(written.Spec.Annotations.Name, m)
		if !ofStack || isNamedBySkep || !claims.IsLocalVolume(m) {
			continue
		}
		if lookup.MountsSource(lookup.MountsOf(old.GetSpec().GetTask()), m.Source) || s.hasVolume(m.Source) {
			continue
		}
		former := s.outsideVolume(written, m, key)
		if former == "" || !s.hasVolume(former) || s.stackMounts(stack, former) {
			continue
		}
		losses = append(losses, loss{name: former, text: fmt.Sprintf("it would start with the new volume %s, without the data in %s; "+
			"to keep the data, declare it as %s: {name: %[2]s, external: true}", m.Source, former, key)})
	}
	return losses
}

// outsideVolume returns the name of the volume that svc may have mounted in the project STACK-outside in place of m, or
// "". key is the volume's name in the Compose files, without the project's prefix.
func (s *simulation) outsideVolume(svc *api.Service, m *api.Mount, key string) string {
	project := claims.StackOf(svc) + claims.OutsideSuffix
	for _, p := range s.index().ComposePredecessors(s.Before, project) {
		if !claims.IsSameService(svc, p.Project, p.Service) {
			continue
		}
		for _, had := range p.Mounts {
			if path.Clean(had.Target) == path.Clean(m.Target) && !path.IsAbs(had.Source) {
				return had.Source
			}
		}
	}
	// The service may have been renamed, or the node may never have seen its container.
	sameKey := project + "_" + key
	if s.staysOutside(svc, sameKey) {
		return ""
	}
	return sameKey
}

// staysOutside reports whether Compose runs another service than svc on a volume.
func (s *simulation) staysOutside(svc *api.Service, volume string) bool {
	isVolume := func(m *skep.WritableMount) bool { return m.Source == volume }
	for n := range s.Before.Nodes.All() {
		for _, c := range s.index().Inventory(n.GetId()).GetReport().GetComposeContainers() {
			if !claims.IsSameService(svc, c.Project, c.Service) && slices.ContainsFunc(c.Mounts, isVolume) {
				return true
			}
		}
	}
	return false
}

// stackMounts reports whether any service of a stack mounts a volume after the deployment.
func (s *simulation) stackMounts(stack, volume string) bool {
	return slices.ContainsFunc(lookup.ServicesOf(s.Store.Read(), stack), func(svc *api.Service) bool {
		return lookup.MountsSource(lookup.MountsOf(svc.GetSpec().GetTask()), volume)
	})
}
