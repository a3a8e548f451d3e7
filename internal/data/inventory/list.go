package inventory

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// The states of a volume that is what it should be. Package claims names the others.
const (
	unclaimed = "unclaimed"
	idle      = "idle"
	inUse     = "in use"
)

// Of the states that its claims and its users give a volume, the one with the highest rank is listed.
const (
	rankUnclaimed = iota
	rankSuperseded
	rankLeftBehind
	rankIdle
	rankInUse
	rankContradicted
)

// stateOf returns the state that one claim or record gives a volume.
func stateOf(c claims.Copy) (word string, rank int) {
	switch {
	case c.State.Contradicted():
		return c.State.String(), rankContradicted
	case c.State == claims.SupersededByMove:
		return c.State.String(), rankSuperseded
	case c.State.Left():
		return c.State.String(), rankLeftBehind
	case claims.InUse(c.Claim):
		return inUse, rankInUse
	}
	return idle, rankIdle
}

// entry is a volume with the rank of its state.
type entry struct {
	*skep.LocalVolume
	rank int
}

type volumeKey struct{ name, nodeID string }

// list merges the reported volumes with the claims.
func list(s *store.Snapshot) *skep.ListLocalVolumesResponse {
	x, response, volumes := claims.NewIndex(s), &skep.ListLocalVolumesResponse{}, map[volumeKey]*entry{}
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		n := m.Engine
		if gap := gapOf(x, m); gap != "" {
			response.Warnings = append(response.Warnings, fmt.Sprintf("node %s: %s", state.NodeName(n), gap))
		}
		if x.Successor(s, n) != n {
			continue
		}
		for _, v := range x.Inventory(n.GetId()).GetReport().GetVolumes() {
			e := &entry{LocalVolume: reported(s, n, v, x.Reports(n))}
			if e.State == inUse {
				e.rank = rankInUse
			} else if c, left := x.MarkedCopy(s, n, claims.Mount{Source: v.Name}); left {
				e.State = c.State.String()
			} else if v.LeftByOtherSwarm {
				e.State = claims.MarkedAsLeft.String()
			}
			volumes[volumeKey{v.Name, n.GetId()}] = e
		}
	}
	for _, claim := range claims.List(s) {
		c := x.CopyOf(s, claim)
		deleted := c.State == claims.Lost || c.State == claims.Discarded || c.State.Superseded() && x.Gone(c)
		if deleted || path.IsAbs(claim.Volume) {
			continue
		}
		key := volumeKey{claim.Volume, c.NodeID()}
		if volumes[key] == nil {
			volumes[key] = &entry{LocalVolume: &skep.LocalVolume{Name: claim.Volume, NodeId: key.nodeID, Hostname: claim.Hostname}}
		}
		e := volumes[key]
		e.Users = append(e.Users, claims.SlotName(claim))
		if word, rank := stateOf(c); rank > e.rank {
			e.State, e.rank = word, rank
		}
		if c.State.Contradicted() {
			e.Verified = x.Reports(c.Node)
		}
	}
	for key, e := range volumes {
		n, _ := s.Nodes.Get(key.nodeID)
		if leftover, err := x.Leftover(s, n, key.name); err == nil {
			e.DiscardLoss = x.Loss(s, leftover)
		}
		if claims.IsReplacedImageVolume(s, key.name) {
			e.DiscardLoss = claims.LossOfReplaced(key.name)
		}
		slices.Sort(e.Users)
		e.Users = slices.Compact(e.Users)
		response.Volumes = append(response.Volumes, e.LocalVolume)
	}
	slices.SortFunc(response.Volumes, func(a, b *skep.LocalVolume) int {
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
