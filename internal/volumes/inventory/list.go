package inventory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// The states of a volume besides the contradictions.
const (
	unclaimed  = "unclaimed"
	outdated   = "outdated"
	leftBehind = "left behind"
	idle       = "idle"
	inUse      = "in use"
)

// precedence returns the rank of a state among those that one volume can have. A contradiction comes first.
func precedence(state string) int {
	if i := slices.Index([]string{unclaimed, outdated, leftBehind, idle, inUse}, state); i >= 0 {
		return i
	}
	return 4
}

type volumeKey struct{ name, nodeID string }

// list merges the reported volumes with the claims.
func list(s *store.Snapshot) *skep.ListLocalVolumesResponse {
	x, response, volumes := claims.NewIndex(s), &skep.ListLocalVolumesResponse{}, map[volumeKey]*skep.LocalVolume{}
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		n := m.Engine
		if gap := gapOf(x, m); gap != "" {
			response.Warnings = append(response.Warnings, fmt.Sprintf("node %s: %s", state.NodeName(n), gap))
		}
		for _, v := range x.Inventory(n.GetId()).GetReport().GetVolumes() {
			if x.Successor(s, n) == n {
				volumes[volumeKey{v.Name, n.GetId()}] = reported(s, n, v, x.Reports(n))
			}
		}
	}
	for _, c := range claims.List(s) {
		if c.Lost || c.Check == skep.VolumeClaim_DISCARDED || strings.HasPrefix(c.Volume, "/") {
			continue
		}
		h := x.HomeOf(s, c)
		key := volumeKey{c.Volume, h.NodeID()}
		v := cmp.Or(volumes[key], &skep.LocalVolume{Name: c.Volume, NodeId: key.nodeID, Hostname: c.Hostname, State: unclaimed})
		claimed := strings.ReplaceAll(strings.ToLower(c.State.String()), "_", " ")
		if c.Copied {
			claimed = outdated
		}
		if claims.Contradicted(c.Check) {
			claimed, v.Verified = strings.ToLower(c.Check.String()), x.Reports(h.Node)
		}
		if precedence(claimed) > precedence(v.State) {
			v.State = claimed
		}
		v.Users, volumes[key] = append(v.Users, claims.SlotName(c)), v
	}
	for key, v := range volumes {
		left := func(m *skep.VolumeMark) bool { return m.LeftFor != "" }
		if v.State == unclaimed && slices.ContainsFunc(x.Volume(key.nodeID, key.name).GetRecord().GetMarks(), left) {
			v.State = outdated
		}
		slices.Sort(v.Users)
		v.Users = slices.Compact(v.Users)
	}
	response.Volumes = slices.SortedFunc(maps.Values(volumes), func(a, b *skep.LocalVolume) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.NodeId, b.NodeId))
	})
	slices.Sort(response.Warnings)
	return response
}

// gapOf says why the list may be wrong about the volumes of a machine, or "".
func gapOf(x *claims.Index, m pair.Machine) string {
	switch i := x.Inventory(m.Engine.GetId()); {
	case !m.Paired() && model.RunsSwarmd(m.Engine):
		return "" // it has no engine
	case !m.Paired():
		return "only its claims are listed, because it runs no swarmd"
	case model.NodeLost(m.Engine):
		return "its volumes are unverified, because it is down"
	case i.GetError() != "":
		return "its volumes are unverified: " + i.Error
	case i.GetReport().GetIncomplete():
		return "it has more volumes than a report can list"
	}
	return ""
}

// reported describes a volume without regard to the claims.
func reported(s *store.Snapshot, n *api.Node, v *skep.ReportedVolume, current bool) *skep.LocalVolume {
	out := &skep.LocalVolume{
		Name: v.Name, NodeId: n.GetId(), Hostname: state.NodeName(n), State: unclaimed, Verified: current, SizeBytes: v.SizeBytes,
	}
	if !current {
		return out
	}
	for _, id := range v.TaskIds {
		t, _ := s.Tasks.Get(id)
		if svc, exists := s.Services.Get(t.GetServiceId()); exists && svc.GetSpec().GetReplicated() != nil {
			out.Users = append(out.Users, fmt.Sprintf("%s.%d", store.NameOf(svc), t.GetSlot()))
		} else if exists {
			out.Users = append(out.Users, store.NameOf(svc))
		}
	}
	for _, c := range v.Outsiders {
		out.Users = append(out.Users, "container "+c.Name)
	}
	if len(v.TaskIds)+len(v.Outsiders) > 0 {
		out.State = inUse
	}
	return out
}
