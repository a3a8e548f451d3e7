package move

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/project/keptfiles"
	"skep/internal/project/placement"
	"skep/internal/service/describe"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file takes along the files that the replicas of a project have outside their volumes. VERIFYING copies them to
// the destination, where package keptfiles gives them to the next task.

const (
	// maxFileBytes limits the files of one replica, which is down while they are copied.
	maxFileBytes = 100 << 20
	// filesRelease is the first whose swarmd moves them.
	filesRelease version.Release = 14
	// filesPatience is how long a move that has ended keeps the files for a task that has not started.
	filesPatience = 24 * time.Hour
)

// surveyFiles describes the files of the replicas that m takes along.
func surveyFiles(ctx context.Context, s *store.Snapshot, nodes Nodes, m *skep.VolumeMove) (all []*skep.ContainerFiles, _ error) {
	for _, svc := range (group{services: m.Services}).existing(s) {
		for _, slot := range slotsOf(s, svc) {
			holders := keptfiles.Holders(s, svc, slot)
			if len(holders) == 0 || !takesReplica(s, m, svc, holders[0]) {
				continue
			}
			files, err := measureFiles(ctx, s, nodes, svc, holders)
			if err != nil {
				return nil, err
			}
			if files == nil {
				continue
			}
			if files.LeftBehind == "" {
				files.LeftBehind = needsUpgrade(s, m.To)
			}
			all = append(all, files)
		}
	}
	return all, nil
}

func slotsOf(s *store.Snapshot, svc *api.Service) []uint64 {
	slots := map[uint64]bool{}
	for t := range s.TasksOf(svc.Id) {
		slots[t.Slot] = true
	}
	return slices.Sorted(maps.Keys(slots))
}

// takesReplica reports whether m takes the replica that has run t to another node.
func takesReplica(s *store.Snapshot, m *skep.VolumeMove, svc *api.Service, t *api.Task) bool {
	if m.CarriesServices && placement.IsSingle(svc.Spec) {
		return t.NodeId != m.To.NodeId
	}
	if t.NodeId != m.To.NodeId && filesWaitOn(s, m.From.NodeId, t) {
		return true
	}
	return t.NodeId == m.From.NodeId && (claims.MovedVolume(s, m, t) != "" || pin.Node(t.Spec) == t.NodeId)
}

// filesWaitOn reports whether an earlier move has brought the files of t to a node, where its replica has not started since.
func filesWaitOn(s *store.Snapshot, nodeID string, t *api.Task) bool {
	isPending := func(files *skep.ContainerFiles) bool {
		delivery, _ := keptfiles.DeliveryOf(s, files)
		return files.TaskId == t.Id && delivery == keptfiles.Pending
	}
	return slices.ContainsFunc(collection.VolumeMoves().All(s), func(earlier *skep.VolumeMove) bool {
		return earlier.Moved && earlier.GetTo().GetNodeId() == nodeID && slices.ContainsFunc(earlier.ContainerFiles, isPending)
	})
}

// measureFiles describes the files of one replica, given its [keptfiles.Holders]. It returns nil if there are none.
func measureFiles(ctx context.Context, s *store.Snapshot, nodes Nodes, svc *api.Service, holders []*api.Task) (*skep.ContainerFiles, error) {
	newest := holders[0]
	from, err := endpointOf(s, newest.NodeId)
	if err != nil {
		return nil, err
	}
	files := &skep.ContainerFiles{Service: store.NameOf(svc), Slot: newest.Slot, From: from}
	if down := transfer.Unreachable(s, from); down != nil {
		files.LeftBehind = down.Error()
	} else {
		files.LeftBehind = needsUpgrade(s, from)
	}
	if files.LeftBehind != "" {
		return files, nil
	}
	request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_MEASURE_FILES, MountTargets: mountTargets(newest)}
	for _, t := range holders {
		request.TaskIds = append(request.TaskIds, t.Id)
	}
	reply, err := ask(ctx, s, nodes, from, request)
	found := reply.GetContainerFiles()
	if err != nil || found.GetFiles() == 0 {
		return nil, err
	}
	if !slices.Contains(request.TaskIds, found.TaskId) {
		return nil, model.Errorf(model.Unknown, "node %s: its swarmd sent an invalid reply", from.Hostname)
	}
	files.TaskId, files.SizeBytes, files.Files, files.Largest = found.TaskId, found.SizeBytes, found.Files, found.Largest
	if files.SizeBytes > maxFileBytes {
		files.LeftBehind = fmt.Sprintf("they exceed %s; %s, and delete the large ones in the container, so that the rest moves",
			units.BytesSize(maxFileBytes), howToCopyOut(s, files))
	} else if !getsNextTask(s, svc, files.Slot) && !state.StackStopped(svc.Spec) {
		files.LeftBehind = "it does not run; to keep them, first start it"
	}
	return files, nil
}

// howToCopyOut is the advice for files that cannot move. Mounting a volume there would start a new container without them.
func howToCopyOut(s *store.Snapshot, files *skep.ContainerFiles) string {
	source, _ := s.Tasks.Get(files.TaskId)
	return fmt.Sprintf("to keep them, first copy them out with 'docker cp %s:PATH .' on %s", model.TaskName(source), files.From.Hostname)
}

// needsUpgrade returns why the swarmd of a node cannot move files, or "".
func needsUpgrade(s *store.Snapshot, at *skep.MoveEndpoint) string {
	machine, _ := transfer.MachineOf(s, at) // one that is down has its last version
	if version.ReleaseOf(machine.Swarmd.GetDescription().GetEngine().GetEngineVersion()) >= filesRelease {
		return ""
	}
	return fmt.Sprintf("the swarmd of node %s cannot move them; to keep them, first run 'swarmctl cluster upgrade'", at.Hostname)
}

// mountTargets returns the paths of the secrets and configs in the container of t.
func mountTargets(t *api.Task) (targets []string) {
	for _, secret := range t.GetSpec().GetContainer().GetSecrets() {
		if name := secret.GetFile().GetName(); path.IsAbs(name) { // the others are in /run
			targets = append(targets, name)
		}
	}
	for _, config := range t.GetSpec().GetContainer().GetConfigs() {
		targets = append(targets, path.Join("/", config.GetFile().GetName()))
	}
	return targets
}

// getsNextTask reports whether a replica runs or is going to, so that there will be a container for its files.
func getsNextTask(s *store.Snapshot, svc *api.Service, slot uint64) bool {
	tasks := slices.SortedFunc(s.TasksInSlot(svc.GetId(), slot), model.ByCreation)
	if len(tasks) == 0 || isStopped(svc) {
		return false
	}
	isLive := func(t *api.Task) bool { return wanted(t) && !model.Terminal(t.GetStatus().GetState()) }
	return slices.ContainsFunc(tasks, isLive) || state.StoppedForData(tasks[len(tasks)-1])
}

func replicaName(files *skep.ContainerFiles) string {
	return fmt.Sprintf("%s.%d", files.Service, files.Slot)
}

// planFiles adds the files of its replicas to a planned move.
func (p *planner) planFiles(ctx context.Context, m *skep.VolumeMove) {
	var err error
	if m.ContainerFiles, err = surveyFiles(ctx, p.s, p.nodes, m); err != nil {
		p.addObstacles([]string{err.Error()})
	}
	for _, files := range m.ContainerFiles {
		if files.LeftBehind != "" {
			p.leaveFiles(files)
		} else if svc, _ := p.s.Services.Named(files.Service); state.StackStopped(svc.GetSpec()) {
			p.plan.LeavesFiles = true
			p.warn("%s gets the files outside its volumes (%s) only if it is started within a day of the move", replicaName(files), describeFiles(files))
		}
	}
}

func (p *planner) leaveFiles(files *skep.ContainerFiles) {
	p.plan.LeavesFiles = true
	if files.Files == 0 {
		p.warn("%s leaves behind any files that it has outside its volumes: %s", replicaName(files), files.LeftBehind)
		return
	}
	p.warn("%s leaves behind the files outside its volumes (%s): %s", replicaName(files), describeFiles(files), files.LeftBehind)
}

func describeFiles(files *skep.ContainerFiles) string {
	names := strings.Join(files.Largest, ", ")
	if more := int(files.Files) - len(files.Largest); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return names + "; " + units.BytesSize(float64(files.SizeBytes))
}

// takeFileOwnersAlong gives each stack a move for its single services that have nothing but such files on a node. The
// drain itself would start them from their images.
func (p *planner) takeFileOwnersAlong(ctx context.Context, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) {
	byStack := map[string][]*skep.ContainerFiles{}
	for _, svc := range slices.SortedFunc(p.s.Services.All(), byName) {
		files, err := p.filesLostByDrain(ctx, svc, from, destinations)
		if err != nil {
			p.addObstacles([]string{err.Error()})
		}
		if files == nil {
			continue
		}
		if files.LeftBehind == "" && p.machines.TieOf(svc).Rule == placement.NotCovered {
			files.LeftBehind = "the scheduler chooses its next node; " + howToCopyOut(p.s, files)
		}
		if files.LeftBehind != "" {
			p.leaveFiles(files)
			continue
		}
		byStack[claims.StackOf(svc)] = append(byStack[claims.StackOf(svc)], files)
	}
	for _, stack := range slices.Sorted(maps.Keys(byStack)) {
		var g group
		for _, files := range byStack[stack] {
			g = g.with(files.Service)
		}
		obstacles := p.place(ctx, g, from, destinations).obstacles
		if len(obstacles) == 0 {
			continue
		}
		for _, files := range byStack[stack] {
			files.LeftBehind = obstacles[0]
			p.leaveFiles(files)
		}
	}
}

// filesLostByDrain returns the files of a single service without data that no planned move takes from a node, or nil.
func (p *planner) filesLostByDrain(
	ctx context.Context, svc *api.Service, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint,
) (*skep.ContainerFiles, error) {
	if !placement.IsSingle(svc.Spec) || p.isPlanned(store.NameOf(svc)) || len(p.mountedClaims(svc)) > 0 {
		return nil, nil
	}
	namesStartFirst := svc.Spec.GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST && state.DefaultOrderOf(svc.Spec) == ""
	if namesStartFirst {
		return nil, nil // its tasks overlap, so even a restart keeps no files
	}
	if !slices.ContainsFunc(destinations, func(to *skep.MoveEndpoint) bool { return p.userAllows(svc, to) }) {
		return nil, nil // it waits for the node
	}
	for _, slot := range slotsOf(p.s, svc) {
		holders := keptfiles.Holders(p.s, svc, slot)
		if len(holders) > 0 && holders[0].NodeId == from.NodeId {
			return measureFiles(ctx, p.s, p.nodes, svc, holders)
		}
	}
	return nil, nil
}

// acceptsLoss reports whether the files of a replica stay behind in a plan that the user has confirmed.
func acceptsLoss(confirmed *skep.VolumeMove, files *skep.ContainerFiles) bool {
	return slices.ContainsFunc(confirmed.GetContainerFiles(), func(o *skep.ContainerFiles) bool {
		return replicaName(o) == replicaName(files) && o.LeftBehind != ""
	})
}

// unacceptedLoss returns the first of some files that stay behind although the user has not confirmed that, or nil.
func unacceptedLoss(confirmed *skep.VolumeMove, all []*skep.ContainerFiles) *skep.ContainerFiles {
	for _, files := range all {
		if files.LeftBehind != "" && !acceptsLoss(confirmed, files) {
			return files
		}
	}
	return nil
}

// copyFiles copies the files of the stopped replicas of m to its destination, and returns the new entries for m.
func (mv *Mover) copyFiles(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) ([]*skep.ContainerFiles, error) {
	all, err := surveyFiles(ctx, s, mv.Nodes, m)
	if err != nil {
		return nil, err
	}
	if lost := unacceptedLoss(m, all); lost != nil {
		return nil, model.Errorf(model.Precondition, "%s would now leave behind the files outside its volumes: %s", replicaName(lost), lost.LeftBehind)
	}
	for _, planned := range m.ContainerFiles {
		if slices.ContainsFunc(all, func(files *skep.ContainerFiles) bool { return replicaName(files) == replicaName(planned) }) {
			continue
		}
		if err := mv.checkNotRemoved(ctx, s, planned); err != nil {
			return nil, err
		}
	}
	to, _ := transfer.MachineOf(s, m.To) // the request fails if it is down
	for _, files := range all {
		if files.LeftBehind != "" {
			continue
		}
		from, _ := transfer.MachineOf(s, files.From)
		t, _ := s.Tasks.Get(files.TaskId)
		request := func(action skep.NodeMoveRequest_Action) *skep.NodeMoveRequest {
			return &skep.NodeMoveRequest{Action: action, MoveId: m.Id, TaskIds: []string{t.Id}, MountTargets: mountTargets(t)}
		}
		send, receive := request(skep.NodeMoveRequest_SEND_FILES), request(skep.NodeMoveRequest_RECEIVE_FILES)
		if _, err := mv.Nodes.Splice(ctx, from, to, send, receive, func(uint64) {}); err != nil {
			return nil, fmt.Errorf("the files of %s outside its volumes were not copied: %w; to leave them behind, "+
				"run 'swarmctl service scale %s=0' before the move", replicaName(files), err, files.Service)
		}
	}
	return all, nil
}

// checkNotRemoved returns an error if the planned files of a replica are gone because its container is. The replica may
// also have deleted them itself, or have been deployed anew.
func (mv *Mover) checkNotRemoved(ctx context.Context, s *store.Snapshot, planned *skep.ContainerFiles) error {
	svc, _ := s.Services.Named(planned.Service)
	holders := keptfiles.Holders(s, svc, planned.Slot)
	if planned.LeftBehind != "" || len(holders) == 0 || holders[0].Id != planned.TaskId {
		return nil
	}
	request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_MEASURE_FILES, TaskIds: []string{planned.TaskId}}
	reply, err := ask(ctx, s, mv.Nodes, planned.From, request)
	if err == nil && reply.GetContainerFiles() == nil {
		return model.Errorf(model.Precondition, "the container of %s was removed with the files outside its volumes", replicaName(planned))
	}
	return err
}

// undelivered waits for the new tasks of m to get their files.
func undelivered(s *store.Snapshot, m *skep.VolumeMove) (first transfer.Wait) {
	for _, files := range m.ContainerFiles {
		delivery, heir := keptfiles.DeliveryOf(s, files)
		source, _ := s.Tasks.Get(files.TaskId)
		svc, exists := s.Services.Get(source.GetServiceId())
		if delivery == keptfiles.Settled || !exists {
			continue
		}
		remedy := fmt.Sprintf("if it needs one of them, copy it with 'docker cp %s:PATH .' on %s", model.TaskName(source), files.From.Hostname)
		if delivery == keptfiles.Missed {
			text := describe.TaskName(heir) + " has started without the files outside its volumes"
			if reason := state.KeptFilesOf(heir).Reason; reason != "" {
				text += " (" + reason + ")"
			}
			return transfer.Wait{Text: text + ": " + remedy, Failing: true}
		}
		if state.StackStopped(svc.Spec) { // the destination keeps them until it starts
			continue
		}
		if !getsNextTask(s, svc, files.Slot) {
			text := replicaName(files) + " was stopped before it had got the files outside its volumes: start it within a day"
			return transfer.Wait{Text: text, Failing: true}
		}
		if first.Text == "" {
			first.Text = replicaName(files) + " has not got the files outside its volumes"
		}
	}
	return first
}

// keepsFiles reports whether the destination of a move that has ended has files for a task that has yet to start.
func (p step) keepsFiles(m *skep.VolumeMove) bool {
	isPending := func(files *skep.ContainerFiles) bool {
		delivery, _ := keptfiles.DeliveryOf(p.Snapshot, files)
		return delivery == keptfiles.Pending
	}
	return m.Moved && m.Staged && slices.ContainsFunc(m.ContainerFiles, isPending) && !p.Expired(m.PhaseSince.AsTime(), filesPatience)
}
