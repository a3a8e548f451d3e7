package ownvolumes

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/data/volumedefs"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
)

// firstRelease is the first whose swarmd reports which stack has created a volume.
const firstRelease version.Release = 13

// finder judges the volumes in a snapshot for one stack.
type finder struct {
	s      *store.Snapshot
	index  *claims.Index
	claims []*skep.VolumeClaim
	stack  string
	// foreign holds the volumes that the stack calls external, or that other services mount. They may have wildcards.
	foreign []string
}

// find returns the volumes of a stack, in the order in which to delete them, and the replaced copies that stay. The
// volumes of a node that does not report are known from its last report and the claims.
func find(s *store.Snapshot, stack string) (own, keptCopies []*skep.StackVolume) {
	f := &finder{s: s, index: claims.NewIndex(s), claims: claims.List(s), stack: stack}
	f.collectForeign()
	var machines []pair.Machine
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if f.index.Successor(s, m.Engine) == m.Engine {
			machines = append(machines, m)
		}
	}
	var originals, copies []*skep.StackVolume
	for _, m := range machines {
		for _, name := range f.createdOn(m) {
			if !state.IsReplacedCopy(name) && !f.stays(m.Engine, name) {
				originals = append(originals, f.describe(m, name))
			}
		}
	}
	for _, m := range machines {
		for _, name := range f.copiesOn(m.Engine) {
			if f.ownsCopy(m.Engine, name, originals) {
				copies = append(copies, f.describe(m, name))
			} else if f.concernsStack(m.Engine, name) {
				keptCopies = append(keptCopies, f.describe(m, name))
			}
		}
	}
	// A copy goes first, because its volume may be the only sign of whose it is.
	return slices.Concat(sorted(copies), sorted(originals)), sorted(keptCopies)
}

func (f *finder) describe(m pair.Machine, name string) *skep.StackVolume {
	return &skep.StackVolume{Name: name, NodeId: m.Engine.GetId(), Hostname: state.NodeName(m.Engine), Obstacle: f.obstacle(m)}
}

func sorted(found []*skep.StackVolume) []*skep.StackVolume {
	slices.SortFunc(found, func(a, b *skep.StackVolume) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.NodeId, b.NodeId))
	})
	return found
}

func (f *finder) collectForeign() {
	for svc := range f.s.Services.All() {
		if claims.StackOf(svc) == f.stack {
			f.foreign = append(f.foreign, mounts.ExternalSources(svc.Spec)...)
			continue
		}
		for _, m := range lookup.MountsOf(svc.Spec.GetTask()) {
			if volumedefs.Named(m) {
				f.foreign = append(f.foreign, volumedefs.Names(f.s, svc.Spec, m)...)
			}
		}
	}
	for _, removed := range mounts.List(f.s, f.stack, f.claims) {
		f.foreign = append(f.foreign, removed.ExternalSources...)
	}
	for _, c := range f.claims { // a stack that was removed may return to its data
		if !f.hasService(c.Service) && claims.StateOf(c).Places() {
			f.foreign = append(f.foreign, c.Volume)
		}
	}
}

// hasService reports whether the stack has or had a service. Its name alone fits both shop and shop_db.
func (f *finder) hasService(name string) bool {
	if stack := mounts.StackOfRemoved(f.s, name); stack != "" {
		return stack == f.stack
	}
	return claims.BelongsTo(f.s, name, f.stack)
}

// createdOn returns the names of the volumes that the stack has, or may have, created on m.
func (f *finder) createdOn(m pair.Machine) (names []string) {
	n := m.Engine
	for _, v := range f.index.Inventory(n.GetId()).GetReport().GetVolumes() {
		if v.Project == f.stack {
			names = append(names, v.Name)
		}
	}
	for _, c := range f.claims {
		held := f.index.CopyOf(f.s, c)
		if held.Node != n || !f.hasService(c.Service) || claims.MountOf(nil, c).Type != api.Mount_VOLUME {
			continue
		}
		reported := f.index.Volume(n.GetId(), c.Volume)
		isUnknown := reported == nil && !f.index.Reports(n) && !f.index.Gone(held)
		mayBeOwn := anonymous.IsClaim(c) || !reportsCreators(m)
		if isUnknown || reported != nil && mayBeOwn {
			names = append(names, c.Volume)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// stays reports whether a volume that the stack has created is external, shared, or stands for a folder or other storage.
func (f *finder) stays(n *api.Node, name string) bool {
	original := originalOf(name)
	if compose.IsFolderVolume(f.stack, original) || volumedefs.AnyOverlap(f.foreign, original, name) {
		return true
	}
	reported := f.index.Volume(n.GetId(), name)
	return reported.GetDefined() || len(reported.GetOutsiders()) > 0
}

func (f *finder) obstacle(m pair.Machine) string {
	switch {
	case model.NodeLost(m.Engine):
		return "the node is down"
	case !m.Paired():
		return "the node runs no swarmd"
	case !f.index.Reports(m.Engine):
		return "the node's swarmd does not answer"
	case !reportsCreators(m):
		return "the node's swarmd has to be upgraded"
	}
	return ""
}

func reportsCreators(m pair.Machine) bool {
	return version.ReleaseOf(m.Swarmd.GetDescription().GetEngine().GetEngineVersion()) >= firstRelease
}
