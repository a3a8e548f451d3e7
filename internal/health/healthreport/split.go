package healthreport

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/explain"
	"skep/internal/health/problem"
	"skep/model"
	"skep/store"
)

// splitVolumes finds the volumes of which the linked replicas of a project use different copies.
func splitVolumes(s *store.Snapshot, listed []*skep.VolumeClaim) []finding {
	type projectVolume struct{ stack, name string }
	var findings []finding
	first, reported := map[projectVolume]*skep.VolumeClaim{}, map[projectVolume]bool{}
	for _, c := range slices.SortedStableFunc(slices.Values(listed), func(a, b *skep.VolumeClaim) int { return cmp.Compare(a.Slot, b.Slot) }) {
		svc, _ := s.Services.Named(c.Service)
		if !claims.InUse(c) || !claims.Linkable(svc) || !claims.WaitsForData(s, svc) {
			continue
		}
		volume := projectVolume{claims.StackOf(svc), c.Source}
		first[volume] = cmp.Or(first[volume], c)
		kept := first[volume]
		if kept.NodeId == c.NodeId || reported[volume] {
			continue
		}
		keptApart := !mayRunWith(s, c, kept) && !mayRunWith(s, kept, c)
		if keptApart || len(claims.Links(claims.Project(s, svc))[c.Source]) == 0 {
			continue
		}
		reported[volume] = true
		about := ofName(volume.stack + "/" + c.Volume)
		about.services = []string{c.Service}
		findings = append(findings, finding{
			kind: problem.VolumeSplit, about: about,
			what: fmt.Sprintf("volume %s is split between nodes %s and %s", c.Volume, kept.Hostname, c.Hostname),
			why:  fmt.Sprintf("%s and %s each have their own copy, and do not see each other's files", claims.SlotName(kept), claims.SlotName(c)),
			next: explain.HowToUnite(s, kept, c),
		})
	}
	return findings
}

// mayRunWith reports whether the constraints of the service with the claim c allow the node of another claim.
func mayRunWith(s *store.Snapshot, c, other *skep.VolumeClaim) bool {
	svc, _ := s.Services.Named(c.Service)
	n, _ := s.Nodes.Get(other.NodeId)
	return model.MeetsConstraints(n, svc.GetSpec().GetTask().GetPlacement())
}
