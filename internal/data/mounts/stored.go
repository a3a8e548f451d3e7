package mounts

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// maxSwept limits the records that the removal of one service deletes.
	maxSwept = 20
	// maxSourceSize limits the bytes of a stored skep.ProjectSource.
	maxSourceSize = 2000
)

// stored returns a copy of the record of a service, which is empty if there is none.
func stored(s *store.Snapshot, spec *api.ServiceSpec) *skep.ServiceMounts {
	name, stack := spec.GetAnnotations().GetName(), spec.GetAnnotations().GetLabels()[model.StackLabel]
	if r, exists := collection.ServiceMounts().Get(s, state.ServiceMountsID(name)); exists && r.Stack == stack {
		return r
	}
	return &skep.ServiceMounts{Stack: stack, Service: name}
}

func mountsOf(spec *api.ServiceSpec) []*api.Mount { return spec.GetTask().GetContainer().GetMounts() }

func sourcesOf(spec *api.ServiceSpec) (sources []string) {
	for _, m := range mountsOf(spec) {
		sources = append(sources, m.Source)
	}
	return sources
}

// nameOf returns the name that the files gave to a source, or "".
func nameOf(r *skep.ServiceMounts, source string) string {
	for _, p := range r.GetPaths() {
		if p.Source == source {
			return p.Name
		}
	}
	return ""
}

// claimedOn returns the ID of the node on which a service has data in a source, or "".
func claimedOn(listed []*skep.VolumeClaim, service, source string) string {
	for _, c := range listed {
		if c.Service == service && c.Volume == source && claims.StateOf(c).Places() {
			return c.NodeId
		}
	}
	return ""
}

// Deployed returns the record to store when a deploy gives spec to a service, or nil if it does not change. declared
// comes from the client, and is nil in an undo and from an older swarmctl.
func Deployed(s *store.Snapshot, spec *api.ServiceSpec, declared *skep.ServiceMounts) *skep.ServiceMounts {
	if declared == nil {
		return nil
	}
	before := stored(s, spec)
	next := &skep.ServiceMounts{Stack: before.Stack, Service: before.Service, LiveFiles: before.LiveFiles, CodePaths: before.CodePaths}
	next.FolderInode = cmp.Or(declared.FolderInode, before.FolderInode)
	next.Source = before.Source
	if declared.Source != nil && proto.Size(declared.Source) <= maxSourceSize {
		next.Source = proto.CloneOf(declared.Source)
	}
	add := func(name, source string) {
		if nameOf(next, source) == "" {
			next.Paths = append(next.Paths, &skep.ProjectPath{Name: name, Source: source})
		}
	}
	for _, m := range mountsOf(spec) {
		if name := nameOf(declared, m.Source); name != "" {
			add(name, m.Source)
		} else if claims.KindOf(nil, m) == claims.Folder {
			add(m.Source, m.Source)
		}
	}
	old, _ := s.Services.Named(next.Service)
	restorable := slices.Concat(sourcesOf(old.GetSpec()), sourcesOf(old.GetPreviousSpec()))
	for _, p := range before.Paths {
		if slices.Contains(restorable, p.Source) || claimedOn(claims.List(s), next.Service, p.Source) != "" {
			add(p.Name, p.Source)
		}
	}
	if node := pin.Node(spec.Task); node != "" {
		next.Pin = &skep.NodePin{NodeId: node, Reason: declared.Pin.GetReason(), FormerNodeIds: before.Pin.GetFormerNodeIds()}
		if declared.Pin == nil && state.HasPrivilegedSettings(spec.Task) {
			next.Pin.Reason = skep.NodePin_HOST_SETTINGS
		} else if declared.Pin == nil { // the leader adds no other pin
			next.Pin.Reason = skep.NodePin_LOOPBACK
		}
	}
	if proto.Equal(before, next) {
		return nil
	}
	return next
}

// WithCodePaths returns the result of [Deployed] with more paths that are marked as code. It is nil if the record still
// does not change.
func WithCodePaths(s *store.Snapshot, spec *api.ServiceSpec, deployed *skep.ServiceMounts, targets []string) *skep.ServiceMounts {
	next := cmp.Or(deployed, stored(s, spec))
	next.CodePaths = slices.Compact(slices.Sorted(slices.Values(slices.Concat(next.CodePaths, targets))))
	if proto.Equal(next, stored(s, spec)) {
		return nil
	}
	return next
}

// LiveFiles returns those in the stored record of a service.
func LiveFiles(s *store.Snapshot, spec *api.ServiceSpec) []*skep.LiveFile {
	return stored(s, spec).LiveFiles
}

// WithLiveFiles returns the result of [Deployed] with other live files. It is nil if the record still does not change.
func WithLiveFiles(s *store.Snapshot, spec *api.ServiceSpec, deployed *skep.ServiceMounts, files []*skep.LiveFile) *skep.ServiceMounts {
	next := cmp.Or(deployed, stored(s, spec))
	next.LiveFiles = files
	if proto.Equal(next, stored(s, spec)) {
		return nil
	}
	return next
}

// Removed keeps the record of a service that tx removes, if it has data. It deletes the records that have none left.
func Removed(tx *store.Tx, svc *api.Service) error {
	if !state.IsProject(svc.GetSpec()) {
		return nil
	}
	hasData := map[string]bool{}
	for _, c := range claims.List(tx.Snapshot) {
		hasData[c.Service] = true
	}
	own := stored(tx.Snapshot, svc.Spec)
	obsolete := slices.DeleteFunc(collection.ServiceMounts().All(tx.Snapshot), func(r *skep.ServiceMounts) bool {
		other, exists := tx.Services.Named(r.Service)
		return hasData[r.Service] || exists && other.Id != svc.Id
	})
	for _, r := range obsolete[:min(len(obsolete), maxSwept)] {
		if _, err := collection.ServiceMounts().Remove(tx, state.ServiceMountsID(r.Service)); err != nil {
			return err
		}
	}
	if !hasData[own.Service] {
		return nil
	}
	own.RemovedId, own.LastSources = svc.Id, sourcesOf(svc.Spec)
	own.ExternalSources = ExternalSources(svc.Spec)
	return collection.ServiceMounts().Put(tx, own)
}

// ExternalSources returns the volumes that a service of a stack mounts, and that the stack does not declare as its own.
func ExternalSources(spec *api.ServiceSpec) (sources []string) {
	for _, m := range mountsOf(spec) {
		_, isOwn := m.GetVolumeOptions().GetLabels()[model.StackLabel]
		if m.Type == api.Mount_VOLUME && m.Source != "" && !isOwn {
			sources = append(sources, m.Source)
		}
	}
	return sources
}

// SourcesBeforeRemoval returns the sources that a service mounted when it was removed, if it had data.
func SourcesBeforeRemoval(s *store.Snapshot, spec *api.ServiceSpec) []string {
	return stored(s, spec).LastSources
}

// LastSources returns the sources that the removed service with the claim c mounted last, or nil if they are unknown.
func LastSources(s *store.Snapshot, c *skep.VolumeClaim) []string {
	r, _ := collection.ServiceMounts().Get(s, state.ServiceMountsID(c.Service))
	if r.GetRemovedId() != c.ServiceId {
		return nil
	}
	return r.GetLastSources()
}

// StackOfRemoved returns the project of a removed service that has data, or "".
func StackOfRemoved(s *store.Snapshot, service string) string {
	r, _ := collection.ServiceMounts().Get(s, state.ServiceMountsID(service))
	return r.GetStack()
}

// List returns the stored record of a stack. listed comes from [claims.List]. The last paths of a removed service get
// the nodes that still have their data, because a deploy user does not see its claims. Without data, it has no source.
func List(s *store.Snapshot, stack string, listed []*skep.VolumeClaim) []*skep.ServiceMounts {
	records := collection.ServiceMounts().SortedBy(s, (*skep.ServiceMounts).GetService)
	records = slices.DeleteFunc(records, func(r *skep.ServiceMounts) bool { return r.Stack != stack })
	for _, r := range records {
		if _, exists := s.Services.Named(r.Service); exists {
			continue
		}
		isData := func(c *skep.VolumeClaim) bool { return c.Service == r.Service && claims.StateOf(c).Places() }
		if !slices.ContainsFunc(listed, isData) {
			r.Source = nil
		}
		for _, p := range r.Paths {
			if slices.Contains(r.LastSources, p.Source) {
				p.NodeId = claimedOn(listed, r.Service, p.Source)
			}
		}
	}
	return records
}
