package move

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file decides what a move does with the source of each bind mount.

// boundPath is a path that the services of a group mount or have claimed.
type boundPath struct {
	name string
	// projectPath is the folder of its project, if it is below that.
	projectPath string
	// isData is false for a system path or a socket.
	isData           bool
	written, claimed bool
	// writerRuns means that a service that writes to it has not been stopped.
	writerRuns bool
	// isRequired means that a task does not start without it.
	isRequired bool
	stacks     []string
}

// boundPaths returns the paths of g, each folder before what is in it.
func (v *survey) boundPaths(g group) []*boundPath {
	byName := map[string]*boundPath{}
	add := func(source string, svc *api.Service) *boundPath {
		name := path.Clean(source)
		if byName[name] == nil {
			byName[name] = &boundPath{name: name}
		}
		b := byName[name]
		if svc != nil {
			b.stacks = sortedSet(append(b.stacks, claims.StackOf(svc)))
			if folder := mounts.ProjectFolderAbove(v.s, svc, source); folder != "" {
				b.projectPath = folder
			}
		}
		return b
	}
	for _, svc := range g.existing(v.s) {
		for _, m := range bindsOf(svc) {
			b := add(m.Source, svc)
			b.isData = b.isData || claims.KindOf(svc, m).IsData()
			b.isRequired = b.isRequired || !m.GetBindOptions().GetCreatemountpoint()
			if claims.WritesData(svc, m) {
				b.written, b.writerRuns = true, b.writerRuns || !isStopped(svc)
			}
		}
	}
	for _, c := range g.claims {
		if path.IsAbs(c.Volume) {
			svc, _ := v.s.Services.Named(c.Service)
			b := add(c.Volume, svc)
			b.isData, b.written, b.claimed = true, true, true
		}
	}
	var paths []*boundPath
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		paths = append(paths, byName[name])
	}
	return paths
}

// bindsOf returns the bind mounts of svc, except for templates.
func bindsOf(svc *api.Service) []*api.Mount {
	return slices.DeleteFunc(slices.Clone(svc.GetSpec().GetTask().GetContainer().GetMounts()), func(m *api.Mount) bool {
		return m.Type != api.Mount_BIND || !path.IsAbs(m.Source) || strings.Contains(m.Source, "{{")
	})
}

// pathFacts is what both nodes and the swarm say about one path.
type pathFacts struct {
	*boundPath
	source, destination *skep.InspectedFolder
	// sharer is a service outside the move, or of another stack, that mounts some of its files on the source.
	sharer *pathUser
	// occupant is a service that has its own files there on the destination.
	occupant *pathUser
	// isOutdatedThere means that an earlier move has left what the destination has.
	isOutdatedThere bool
	// wasReceivedThere means that an earlier move has copied the path to the destination.
	wasReceivedThere bool
	// isUnheardThere means that the destination has not said what it has received, as just after a restore of the swarm.
	isUnheardThere bool
	ofDrain        bool
}

// pathUser is a service with one of its bind mounts.
type pathUser struct {
	service *api.Service
	mount   *api.Mount
}

// pathOutcome is what a move does with a path.
type pathOutcome int

const (
	// ignored applies to a path that the source lacks too.
	ignored pathOutcome = iota
	// usedThere means that the tasks get what the destination has.
	usedThere
	// onShare is like usedThere, and both nodes have the same files.
	onShare
	copied
	// copiedByHand means that the user has to copy it.
	copiedByHand

	// The others are obstacles.

	lackedThere
	shareNotMounted
	mountedByOther
	usedByContainer
	occupiedThere
	notCreatedThere
	filesInTheWay
	unknownThere
)

// outcome is the table. The first row that matches decides.
func (f pathFacts) outcome() pathOutcome {
	isMachinesOwn := !f.isData || f.source.Kind == skep.InspectedFolder_SPECIAL
	isOnShare := f.source.Kind == skep.InspectedFolder_SHARED
	// The steps of a manual copy stop the service and release its claim.
	wasCopiedByHand := !f.claimed && !f.writerRuns && !f.isOutdatedThere
	isUntracked := f.ofDrain && !f.claimed && f.projectPath == ""
	switch {
	case f.source.Kind == skep.InspectedFolder_MISSING && f.claimed:
		return copiedByHand
	case f.source.Kind == skep.InspectedFolder_MISSING:
		return ignored
	case isMachinesOwn && f.isRequired && f.destination.Kind == skep.InspectedFolder_MISSING:
		return lackedThere
	case isMachinesOwn:
		return usedThere
	case isOnShare && f.destination.Kind == skep.InspectedFolder_SHARED && f.destinationHasFiles():
		return onShare
	case f.isReplaceable() && f.wasReceivedThere: // the tasks would otherwise go back to the files of that move
		return copied
	case f.isReplaceable() && f.isUnheardThere && !f.destination.Empty:
		return unknownThere
	case f.destinationHasFiles() && (!f.written || wasCopiedByHand || isUntracked):
		return usedThere
	case isOnShare:
		return shareNotMounted
	case f.written && f.sharer != nil && claims.Within(f.sharer.mount.Source, f.name) && !f.ofDrain:
		return mountedByOther
	case f.reasonForHand() != "":
		return copiedByHand
	case f.written && len(f.source.Outsiders)+len(f.destination.Outsiders) > 0:
		return usedByContainer
	case f.occupant != nil:
		return occupiedThere
	case f.destination.Kind == skep.InspectedFolder_MISSING && f.destination.Obstacle != "":
		return notCreatedThere
	case f.destination.Kind == skep.InspectedFolder_MISSING, f.destination.Empty, f.isOutdatedThere:
		return copied
	}
	return filesInTheWay
}

// isReplaceable reports whether both nodes have a read-only path that Skep can copy, and nothing uses it on the destination.
func (f pathFacts) isReplaceable() bool {
	arePlain := f.source.Kind == skep.InspectedFolder_PLAIN && f.destination.Kind == skep.InspectedFolder_PLAIN
	isUsedThere := f.occupant != nil || len(f.destination.Outsiders) > 0
	return !f.written && arePlain && !isUsedThere && f.reasonForHand() == ""
}

// destinationHasFiles is also true for a folder that is empty on both nodes.
func (f pathFacts) destinationHasFiles() bool {
	return f.destination.Kind != skep.InspectedFolder_MISSING && (!f.destination.Empty || f.source.Empty)
}

// reasonForHand says why Skep does not copy the path, or returns "". It continues "because it".
func (f pathFacts) reasonForHand() string {
	switch there := f.destination.Kind; {
	case f.source.Kind == skep.InspectedFolder_MISSING:
		return "has a claim, but does not exist"
	case f.projectPath == "":
		return "is not below the project's folder"
	case f.source.Kind == skep.InspectedFolder_IRREGULAR:
		return f.source.Obstacle
	case f.sharer != nil:
		return "is also mounted by service " + store.NameOf(f.sharer.service)
	case len(f.stacks) > 1:
		return "is mounted by several stacks"
	case !f.written && len(f.source.Outsiders) > 0:
		return "is also mounted by container " + f.source.Outsiders[0]
	case there != skep.InspectedFolder_MISSING && there != skep.InspectedFolder_PLAIN:
		return "is no plain file or directory on the new node"
	}
	return ""
}

// pathPlan says what one move does with its paths.
type pathPlan struct {
	copied []*skep.MovedVolume
	// present and shared are those of a skep.VolumeMove.
	present, shared []string
	// byHand holds the paths that the user has to copy.
	byHand []pathFacts
	// space holds the file system on the destination that gets each of copied.
	space               []*skep.InspectedFolder
	obstacles, warnings []string
}

// planPaths asks the destination about the paths of g, which the source has described. It returns nil if one of the two
// is too old to copy a path.
func (p *planner) planPaths(ctx context.Context, g group, m *skep.VolumeMove, source *skep.NodeMoveReply) *pathPlan {
	paths, plan := p.boundPaths(g), &pathPlan{}
	if !p.carries || len(source.GetFolders()) != len(paths) {
		return nil
	}
	if len(paths) == 0 {
		return plan
	}
	destination, err := ask(ctx, p.s, p.nodes, m.To, &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT, Folders: queriesFor(paths)})
	if err != nil {
		return &pathPlan{obstacles: []string{err.Error()}}
	}
	if len(destination.Folders) != len(paths) {
		return nil
	}
	x := claims.NewIndex(p.s)
	for i, b := range paths {
		switch {
		case plan.covers(b.name):
		case slices.ContainsFunc(p.copied, func(above string) bool { return claims.Within(b.name, above) }):
			plan.present = append(plan.present, b.name)
		default:
			f := pathFacts{
				boundPath: b, source: source.Folders[i], destination: destination.Folders[i],
				sharer: p.sharerOf(g, b, m.From.NodeId), occupant: p.occupantOf(g, b, m.To.NodeId),
				isOutdatedThere: x.HasOutdatedFolder(p.s, m.To.NodeId, b.name), wasReceivedThere: x.HasReceived(p.s, m.To.NodeId, b.name),
				isUnheardThere: x.Inventory(m.To.NodeId).GetReport() == nil, ofDrain: m.Stack == "",
			}
			p.addPath(plan, f, m, paths)
		}
	}
	return plan
}

func queriesFor(paths []*boundPath) (queries []*skep.MovedVolume) {
	for _, b := range paths {
		queries = append(queries, &skep.MovedVolume{Name: b.name, ProjectPath: b.projectPath})
	}
	return queries
}

// covers reports whether a path is copied with a folder above it.
func (plan *pathPlan) covers(name string) bool {
	return slices.ContainsFunc(plan.copied, func(v *skep.MovedVolume) bool { return claims.Within(name, v.Name) }) ||
		slices.ContainsFunc(plan.byHand, func(f pathFacts) bool { return claims.Within(name, f.name) })
}

// addPath adds the outcome for one of all paths.
func (p *planner) addPath(plan *pathPlan, f pathFacts, m *skep.VolumeMove, all []*boundPath) {
	switch outcome := f.outcome(); outcome {
	case ignored, usedThere, onShare:
		plan.present = append(plan.present, f.name)
		if f.claimed {
			plan.shared = append(plan.shared, f.name)
		}
		if outcome == usedThere && f.isData {
			plan.warnings = append(plan.warnings, notCopied(f.name, m.To))
		}
	case copied:
		folder := f.source.Folder
		plan.copied = append(plan.copied, &skep.MovedVolume{
			Name: f.name, ProjectPath: f.projectPath, SizeBytes: folder.GetSizeBytes(), Files: folder.GetFiles(),
			IsFile: folder.GetIsFile(), Parents: folder.GetParents(),
			ReadOnly:     !slices.ContainsFunc(all, func(b *boundPath) bool { return b.written && claims.Within(b.name, f.name) }),
			ReplacesCopy: f.destination.Kind != skep.InspectedFolder_MISSING && !f.destination.Empty,
		})
		plan.space = append(plan.space, f.destination)
	case copiedByHand:
		plan.byHand = append(plan.byHand, f)
	default:
		plan.obstacles = append(plan.obstacles, p.pathObstacle(f, m))
	}
}

func notCopied(source string, to *skep.MoveEndpoint) string {
	return fmt.Sprintf("bind mount %s is not copied: the tasks will use what node %s has there", source, to.Hostname)
}

func notThere(source string, to *skep.MoveEndpoint) string {
	return fmt.Sprintf("bind mount %s is not copied, and node %s lacks it or its files: copy it there first", source, to.Hostname)
}

func (p *planner) pathObstacle(f pathFacts, m *skep.VolumeMove) string {
	host, name := m.To.Hostname, escape.Argument(f.name)
	switch f.outcome() {
	case lackedThere:
		return fmt.Sprintf("bind mount %s belongs to its machine, and node %s lacks it: provide it there, or remove the mount", f.name, host)
	case shareNotMounted:
		return fmt.Sprintf("%s is on a network share, which node %s does not have at that path: mount it there", f.name, host)
	case mountedByOther:
		return mountedByOtherService(f.sharer.service, f.sharer.mount)
	case usedByContainer:
		at, outsiders := m.From, f.source.Outsiders
		if len(outsiders) == 0 {
			at, outsiders = m.To, f.destination.Outsiders
		}
		return fmt.Sprintf("container %s uses %s on node %s: run 'docker stop %[1]s' there", outsiders[0], f.name, at.Hostname)
	case occupiedThere:
		return fmt.Sprintf("service %s has its own files at %s on node %s: choose another node",
			store.NameOf(f.occupant.service), f.occupant.mount.Source, host)
	case unknownThere:
		return fmt.Sprintf("node %s has not reported whether its files at %s are an outdated copy from an earlier move: "+
			"try again, or see 'swarmctl cluster health'", host, f.name)
	case notCreatedThere:
		return fmt.Sprintf("%s %s on node %s: mount its disk there; to use the disk that it has now, run 'mkdir -p %s' there",
			f.name, f.destination.Obstacle, host, escape.Argument(f.projectPath))
	}
	// Without --backup, mv would overwrite a file that the same advice has set aside before.
	return fmt.Sprintf("node %s already has files at %s: to set them aside, run 'mv -T --backup=numbered %s %s' there",
		host, f.name, name, escape.Argument(f.name+".before-move"))
}

func mountedByOtherService(svc *api.Service, m *api.Mount) string {
	return fmt.Sprintf("service %s also mounts %s, and would be left with an outdated copy: run 'swarmctl service update %s --mount-rm %s', "+
		"and remove that mount from its files", store.NameOf(svc), m.Source, escape.Argument(store.NameOf(svc)), escape.Argument(m.Target))
}

// sharerOf returns a service outside g that mounts files of b on a node, or nil. One that mounts a part of b comes first.
func (v *survey) sharerOf(g group, b *boundPath, nodeID string) *pathUser {
	users := v.otherUsers(g, b.name, nodeID)
	if len(users) == 0 {
		return nil
	}
	inside := slices.IndexFunc(users, func(u *pathUser) bool { return claims.Within(u.mount.Source, b.name) })
	return users[max(inside, 0)]
}

// occupantOf returns a service outside g that mounts b or a part of it on a node, or nil.
func (v *survey) occupantOf(g group, b *boundPath, nodeID string) *pathUser {
	if u := v.sharerOf(g, b, nodeID); u != nil && claims.Within(u.mount.Source, b.name) {
		return u
	}
	return nil
}

// otherUsers returns the services outside g that mount some files of a path on a node, by name.
func (v *survey) otherUsers(g group, name, nodeID string) (users []*pathUser) {
	for svc := range v.s.Services.All() {
		if slices.Contains(g.services, store.NameOf(svc)) || state.IsOneOff(svc.Spec) {
			continue
		}
		for _, m := range foldersOf(svc) {
			if claims.Overlap(m.Source, name) && v.isOn(svc, nodeID) {
				users = append(users, &pathUser{svc, m})
			}
		}
	}
	slices.SortStableFunc(users, func(a, b *pathUser) int { return strings.Compare(store.NameOf(a.service), store.NameOf(b.service)) })
	return users
}

// isOn reports whether svc runs on a node, or would if it were started.
func (v *survey) isOn(svc *api.Service, nodeID string) bool {
	if n, _ := v.s.Nodes.Get(nodeID); model.IsGlobal(svc.Spec) {
		return model.MeetsConstraints(n, svc.Spec.GetTask().GetPlacement())
	}
	hasClaim := slices.ContainsFunc(claimsOn(v.claims, nodeID), func(c *skep.VolumeClaim) bool { return c.Service == store.NameOf(svc) })
	runsThere := slices.ContainsFunc(slices.Collect(v.s.TasksOf(svc.Id)), func(t *api.Task) bool { return t.NodeId == nodeID && wanted(t) })
	return hasClaim || runsThere || mounts.PinOf(v.s, svc).GetNodeId() == nodeID
}

// takes reports whether m provides the files of a path on its destination, by a copy or on a network share.
func takes(m *skep.VolumeMove, name string) bool {
	return slices.Contains(m.SharedPaths, path.Clean(name)) ||
		slices.ContainsFunc(m.Volumes, func(v *skep.MovedVolume) bool { return path.IsAbs(v.Name) && claims.Within(name, v.Name) })
}

// foldersIn returns the folders and files among the volumes of m.
func foldersIn(m *skep.VolumeMove) []*skep.MovedVolume {
	return slices.DeleteFunc(slices.Clone(m.Volumes), func(v *skep.MovedVolume) bool { return !path.IsAbs(v.Name) })
}

// volumesIn returns the other ones.
func volumesIn(m *skep.VolumeMove) []*skep.MovedVolume {
	return slices.DeleteFunc(slices.Clone(m.Volumes), func(v *skep.MovedVolume) bool { return path.IsAbs(v.Name) })
}

// changedPaths says how the bind mounts of the group g no longer match m, or returns "".
func (v *survey) changedPaths(g group, m *skep.VolumeMove) string {
	if !m.CarriesServices {
		return ""
	}
	if len(g.services) == 0 {
		return "its services were removed"
	}
	paths := v.boundPaths(g)
	for _, b := range paths {
		if b.isData && !takes(m, b.name) && !slices.Contains(m.PresentPaths, b.name) {
			return "its services now also use bind mount " + b.name
		}
		onlyReadWhenPlanned := func(f *skep.MovedVolume) bool { return f.ReadOnly && claims.Within(b.name, f.Name) }
		if b.written && slices.ContainsFunc(m.Volumes, onlyReadWhenPlanned) {
			return "its services now write to " + b.name
		}
	}
	for _, f := range foldersIn(m) {
		if !slices.ContainsFunc(paths, func(b *boundPath) bool { return b.name == f.Name }) {
			return "its services no longer use bind mount " + f.Name
		}
		if users := v.otherUsers(g, f.Name, m.From.NodeId); len(users) > 0 {
			return fmt.Sprintf("service %s now also mounts %s", store.NameOf(users[0].service), users[0].mount.Source)
		}
	}
	return ""
}
