package coverage

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// Unsaved returns the writable mounts of tasks that are part of none of the [Items], and the listed paths that cover
// no mount, by name and hostname. Each is exempt or has an obstacle, and none has claims.
func Unsaved(s *store.Snapshot) []*Item {
	items, index := Items(s), claims.NewIndex(s)
	byID := map[string]*Item{}
	for n := range s.Nodes.All() {
		reported := map[string][]*skep.WritableMount{}
		for _, c := range index.Inventory(n.GetId()).GetReport().GetContainers() {
			reported[c.TaskId] = c.Mounts
		}
		for t := range s.TasksOn(n.GetId()) {
			svc, exists := s.Services.Get(t.GetServiceId())
			if !exists || state.IsOneOff(svc.GetSpec()) || !model.Wanted(t.GetDesiredState()) {
				continue
			}
			task := taskMounts{s: s, index: index, svc: svc, task: t, node: n}
			for _, m := range task.writable(reported[t.GetId()]) {
				if i := task.unsaved(m); i != nil && !slices.ContainsFunc(items, i.partOf) {
					byID[i.Id] = merged(byID[i.Id], i)
				}
			}
		}
	}
	unsaved := slices.Collect(maps.Values(byID))
	for svc := range s.Services.All() {
		unsaved = append(unsaved, unmountedPaths(svc)...)
	}
	slices.SortFunc(unsaved, func(a, b *Item) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.Id, b.Id))
	})
	return unsaved
}

// unmountedPaths returns an item for each path that a service lists in vain, such as a misspelled one.
func unmountedPaths(svc *api.Service) (items []*Item) {
	listed, _ := state.BackupPaths(labelsOf(svc))
	if labelsOf(svc)[state.BackupLabel] == state.BackupOff || state.IsOneOff(svc.GetSpec()) {
		return nil
	}
	for _, p := range slices.Compact(slices.Sorted(slices.Values(listed))) {
		covered := func(m *api.Mount) bool {
			mayExpandToIt := hasTemplate(m.GetSource()) && claims.Within(p, listedFor(m.GetSource()))
			return m.GetType() == api.Mount_BIND && (claims.Within(m.GetSource(), p) || mayExpandToIt)
		}
		if name := store.NameOf(svc); !slices.ContainsFunc(mountsOf(svc), covered) {
			items = append(items, &Item{
				NodeData: &skep.NodeData{Id: claims.DataID(&skep.VolumeClaim{NodeId: svc.GetId(), Volume: p}), Name: p}, Services: []string{name},
				Obstacle: fmt.Sprintf("service %s lists it, but mounts nothing at or below it: correct the service label %s", name, state.BackupPathsLabel),
			})
		}
	}
	return items
}

func hasTemplate(source string) bool { return strings.Contains(source, "{{") }

// partOf reports whether another item is the mount i, or a saved folder that contains it.
func (i *Item) partOf(other *Item) bool {
	contains := other.Obstacle == "" && !other.Excluded && path.IsAbs(i.Name) && claims.Within(i.Name, other.Path)
	return other.NodeID == i.NodeID && (other.Name == i.Name || contains)
}

// merged returns the item for a mount that two tasks have. One service cannot decide for another. a may be nil.
func merged(a, b *Item) *Item {
	if a == nil {
		return b
	}
	// The tasks come in any order, and the result must not depend on it.
	first := slices.MaxFunc([]*Item{a, b}, func(a, b *Item) int {
		return cmp.Or(strings.Compare(a.Obstacle, b.Obstacle), strings.Compare(a.leftOut, b.leftOut), strings.Compare(a.Exempt(), b.Exempt()))
	})
	first.Services = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Services, b.Services))))
	return first
}

// taskMounts judges the mounts of one task.
type taskMounts struct {
	s     *store.Snapshot
	index *claims.Index
	svc   *api.Service
	task  *api.Task
	node  *api.Node
}

// writable returns the reported mounts, or else those that the spec shows, as for a job that has ended.
func (t taskMounts) writable(reported []*skep.WritableMount) []*skep.WritableMount {
	if len(reported) > 0 {
		return reported
	}
	var mounts []*skep.WritableMount
	for _, m := range t.task.GetSpec().GetContainer().GetMounts() {
		// Only a report tells whether an image volume of a global service has data.
		known := m.GetSource() != "" && !hasTemplate(m.GetSource()) && !imagevolume.IsPerNode(m.GetSource())
		if known && !m.GetReadonly() && claims.KindOf(t.svc, m) != claims.Volatile {
			mounts = append(mounts, &skep.WritableMount{Source: m.GetSource(), Target: m.GetTarget()})
		}
	}
	return mounts
}

// unsaved returns the item for a mount, or nil if its claim or the service's list makes it one of the [Items].
func (t taskMounts) unsaved(m *skep.WritableMount) *Item {
	declared := t.declared(m)
	excluded := claims.Excluded(t.svc, declared)
	i := &Item{
		NodeData: &skep.NodeData{Name: m.Source}, NodeID: t.node.GetId(), Hostname: state.NodeName(t.node), Node: t.node,
		Services: []string{store.NameOf(t.svc)},
	}
	switch {
	case declared.GetSource() == "":
		i.Path = m.Directory
		t.judgeTemporary(i, m)
	case declared.GetType() == api.Mount_BIND:
		i.Name, i.Path = path.Clean(m.Source), path.Clean(m.Source)
		if claims.Listed(t.svc, i.Name) && !hasTemplate(declared.GetSource()) && !excluded {
			return nil
		}
		t.judgeFolder(i, declared)
	case imagevolume.IsProvisional(m.Source):
		t.judgeProvisional(i, declared)
	case imagevolume.IsTemporary(m.Source):
		i.leftOut = "it is temporary"
	case imagevolume.IsPerNode(m.Source):
		t.judgePerNode(i, m)
	case !claims.IsLocalVolume(declared):
		i.Name = declared.GetSource()
		t.judgeRemote(i, declared)
	case claims.HasStableSource(t.svc, t.task, declared):
		return nil
	default:
		t.judgeTemporary(i, m)
	}
	if excluded || labelsOf(t.svc)[state.BackupLabel] == state.BackupOff {
		i.Policy, i.Obstacle, i.leftOut = Policy{Off: true, Excluded: excluded}, "", ""
	}
	i.Id = claims.DataID(&skep.VolumeClaim{NodeId: i.NodeID, Volume: i.Name})
	return i
}

// declared returns the mount in the spec that has led to m. That of an anonymous volume has no source.
func (t taskMounts) declared(m *skep.WritableMount) *api.Mount {
	mounts := t.task.GetSpec().GetContainer().GetMounts()
	at := slices.IndexFunc(mounts, func(o *api.Mount) bool { return o.GetSource() == m.Source })
	if at < 0 {
		at = slices.IndexFunc(mounts, func(o *api.Mount) bool { return path.Clean(o.GetTarget()) == path.Clean(m.Target) })
	}
	switch {
	case at >= 0:
		return mounts[at]
	case m.Anonymous:
		return &api.Mount{Type: api.Mount_VOLUME, Target: m.Target}
	case path.IsAbs(m.Source): // both its source and its target are templates
		return claims.Bind(m.Source)
	}
	return &api.Mount{Type: api.Mount_VOLUME, Source: m.Source}
}

// judgeTemporary decides on a volume that ends with its task. It gets a name that lasts, as in "db.1:/data".
func (t taskMounts) judgeTemporary(i *Item, m *skep.WritableMount) {
	name := store.NameOf(t.svc)
	i.Name = claims.SlotName(&skep.VolumeClaim{Service: name, Slot: t.task.GetSlot()}) + ":" + m.Target
	switch {
	case claims.Temporary(m.Target) || model.Job(t.svc.GetSpec()):
		i.leftOut = "it is temporary"
	case m.Unwritten:
		i.leftOut = "nothing was written to it"
	case state.BackupCommand(labelsOf(t.svc)) != nil:
		i.CoveredBy = &Item{NodeData: &skep.NodeData{Name: outputPrefix + name}}
	default:
		i.Obstacle = fmt.Sprintf("it is anonymous, and ends with its task: give service %s a named volume or a tmpfs at %.200s, or %s",
			name, m.Target, howToExclude(t.svc, t.declared(m)))
	}
}

// judgeProvisional decides on the image volume of a build or of a job. It is one of the [Items] once it has data, unless
// its service is global.
func (t taskMounts) judgeProvisional(i *Item, m *api.Mount) {
	isInUse := !claims.IsReplacedImageVolume(t.s, i.Name)
	mayBeData := isInUse && claims.IsProvisional(m) && !claims.IsCode(t.s, store.NameOf(t.svc), m)
	hasData := mayBeData && t.index.IsWritten(i.NodeID, i.Name)
	lacksClaim := !model.IsGlobal(t.svc.GetSpec()) && !t.index.HasClaim(t.s, i.Name)
	switch {
	case hasData && t.svc.GetSpec().GetGlobal() != nil:
		i.Obstacle = globalObstacle(t.svc, m)
	case hasData && lacksClaim:
		i.Obstacle = UnclaimedObstacle(i.Hostname)
	case mayBeData && t.index.HasUncheckedWrites(i.NodeID, i.Name):
		i.Obstacle = fmt.Sprintf("its service has written to it, and the swarmd of node %s cannot tell data from caches: upgrade Skep there", i.Hostname)
	case imagevolume.IsBuilt(i.Name):
		i.leftOut = "the project's build fills it"
	default:
		i.leftOut = "its job keeps no data in it"
	}
}

// UnclaimedObstacle is the obstacle of a provisional volume that has been written to, and has no claim.
func UnclaimedObstacle(hostname string) string {
	return fmt.Sprintf("it has new data on node %s, but no claim yet: resolve what 'swarmctl cluster health' reports about the nodes, "+
		"and run the backup again", hostname)
}

// judgePerNode decides on the image volume of a global service. Only data in it fails a backup, because the files do not ask for it.
func (t taskMounts) judgePerNode(i *Item, m *skep.WritableMount) {
	if m.Unwritten {
		i.leftOut = "nothing was written to it"
		return
	}
	i.Obstacle = globalObstacle(t.svc, t.declared(m))
}

func globalObstacle(svc *api.Service, m *api.Mount) string {
	return fmt.Sprintf("global service %s has one on every node: make the service replicated, or %s", store.NameOf(svc), howToExclude(svc, m))
}

func (t taskMounts) judgeFolder(i *Item, m *api.Mount) {
	switch {
	case claims.Listed(t.svc, i.Name):
		i.Obstacle = "its path has a template, and its task has no claim to it: mount a fixed path, or " + howToExclude(t.svc, m)
	case !claims.KindOf(t.svc, claims.Bind(i.Name)).IsData():
		i.leftOut = "it belongs to the system"
	case state.BackupPathsChosen(labelsOf(t.svc)):
		i.leftOut = state.BackupPathsLabel + " does not list it"
	default:
		i.setUndecided(t.svc, m)
	}
}

// judgeRemote decides on a volume whose data is not on the node's disk.
func (t taskMounts) judgeRemote(i *Item, m *api.Mount) {
	switch {
	case m.GetVolumeOptions().GetDriverConfig().GetOptions()["type"] == "tmpfs":
		i.leftOut = "it is temporary"
	case state.BackupPathsChosen(labelsOf(t.svc)):
		i.leftOut = "it is on other storage"
	default:
		i.Obstacle = "it is on other storage: back that up by other means, and " + howToExclude(t.svc, m)
	}
}

// setUndecided gives i the obstacle that svc neither lists nor excludes its mount m.
func (i *Item) setUndecided(svc *api.Service, m *api.Mount) {
	i.Obstacle = fmt.Sprintf("service %s does not say whether to save it: ", store.NameOf(svc))
	if claims.StackOf(svc) == "" {
		i.Obstacle += fmt.Sprintf("to save it, set the service label %s; to leave it out, %s",
			escape.Argument(state.BackupPathsLabel+"="+SuggestedPaths(svc)), howToExclude(svc, m))
		return
	}
	i.undecidedBy = store.NameOf(svc)
	i.Obstacle += fmt.Sprintf("list it in %s or %s under deploy.labels; 'swarmctl backup ls' prints the YAML",
		state.BackupPathsLabel, state.BackupExcludeLabel)
}

// UndecidedBy returns the service of a stack whose labels must say whether to save i, or "".
func (i *Item) UndecidedBy() string {
	if i.Obstacle == "" { // another service or a label has decided after all
		return ""
	}
	return i.undecidedBy
}

// howToExclude returns the advice that leaves out one more mount of svc, which may be nil.
func howToExclude(svc *api.Service, m *api.Mount) string {
	name := claims.ExclusionName(svc, m)
	if name == "" {
		return "name it, and add that name to the service label " + state.BackupExcludeLabel
	}
	names := append(state.BackupExclusions(labelsOf(svc)), name)
	return "set the service label " + escape.Argument(state.BackupExcludeLabel+"="+state.FormatBackupPaths(names))
}

// SuggestedPaths returns the value of skep.backup.paths that saves all folders of a service, including those that
// are saved already.
func SuggestedPaths(svc *api.Service) string {
	paths, _ := state.BackupPaths(labelsOf(svc))
	for _, m := range mountsOf(svc) {
		if !m.GetReadonly() && claims.KindOf(svc, m) == claims.Folder && !claims.Excluded(svc, m) {
			paths = append(paths, listedFor(m.GetSource()))
		}
	}
	slices.Sort(paths)
	return state.FormatBackupPaths(slices.Compact(paths))
}

// listedFor returns the path that covers the source of a bind mount, whatever its templates expand to.
func listedFor(source string) string {
	if fixed, _, isTemplate := strings.Cut(source, "{{"); isTemplate {
		return path.Dir(fixed + "x")
	}
	return path.Clean(source)
}
