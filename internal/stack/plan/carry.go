package plan

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/project/placement"
	"skep/internal/service/fit"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file decides the carries: which new volumes of a project get the files of the anonymous volumes that they replace.
// For example, the user adds "db:/var/lib/mysql" to a service whose data is in an anonymous volume at that path. The node
// creates the volume with those files before the deploy begins, and the scheduler then places the replica on that node.

// endingVolume is a volume that the deploy takes out of use: the anonymous volume of a replaced task or of a Compose
// container, a provisional volume, or an image volume that a named one replaces.
type endingVolume struct {
	name, target string
	node         *api.Node
	slot         uint64
	// hasWrites is false if the node has detected no write to the volume. The detection can be wrong, so the files are
	// carried either way.
	hasWrites bool
	// Either task or the Compose project is set.
	task    *api.Task
	project string
	// obstacle says why the volume's files are not carried.
	obstacle carryObstacle
}

type carryObstacle int

const (
	noObstacle carryObstacle = iota
	// staysAnonymous means that the service gets no mount at that path, or another anonymous volume.
	staysAnonymous
	// hidesBuild means that the new build fills that path, and the files of an earlier build could hide the new files.
	hidesBuild
	// otherStorage means that the Compose files mount something other than a plain volume at that path, such as a folder
	// or a volume with driver options.
	otherStorage
	// exists means that the new volume exists already, and so may contain other data.
	exists
	// noReplica means that each replica has its volume already.
	noReplica
	// otherNode means that the replica will not run on the volume's node.
	otherNode
)

// carry is the transfer of an ending volume's files to a new volume.
type carry struct {
	endingVolume
	request *skep.VolumeCarry
	service *api.Service
	// named is the new volume's mount in the deploy request. It is nil unless the Compose files name the volume.
	named *api.Mount
	// lossAccepted is set if the user has accepted a loss at this path, so that a failed carry does not fail the deploy.
	// The carry is still tried, because the user may have accepted the loss for another replica or node: all share one
	// loss name.
	lossAccepted bool
}

// lossName is the argument of --accept-loss with which a service starts without v.
func (v endingVolume) lossName(svc *api.Service) string {
	if imagevolume.IsOfReplica(v.name) {
		return v.name
	}
	return store.NameOf(svc) + ":" + v.target
}

func (v endingVolume) isSame(other endingVolume) bool {
	return v.name == other.name && v.node.GetId() == other.node.GetId()
}

// explain says why the service with spec does not get v, and after a semicolon how it can.
func (v endingVolume) explain(spec *api.ServiceSpec) string {
	copyByHand := fmt.Sprintf("copy the files of volume %s on %s yourself, and accept the loss", v.name, state.NodeName(v.node))
	switch v.obstacle {
	case staysAnonymous:
		return "it gets no lasting volume there; to keep the data, " + anonymous.HowToMount(spec, v.target)
	case hidesBuild:
		return "its build fills that path; if that is data rather than code, " + anonymous.HowToMount(spec, v.target)
	case exists:
		return "its new volume exists already; to keep the data, mount a volume with a new name there"
	case otherNode:
		return "it would run on another node; to keep the data, run it on " + state.NodeName(v.node) + ", with --node or a constraint"
	case noReplica:
		return "no replica is left to take it; to keep the data, " + copyByHand
	default:
		return "the files mount other storage there; to keep the data, " + copyByHand
	}
}

// findCarries returns the carries of the deployment, and notes them in the plan. It adds the ending volumes that cannot be
// carried to d.uncarried. A rollback and a service whose volumes are renewed ("up -V") carry nothing.
func (d *dryDeployment) findCarries() (carries []carry) {
	changes := serviceChanges(d.Changes)
	for _, declared := range d.Services {
		name := declared.Spec.Annotations.Name
		written := d.written[name]
		startsAnew := d.Options.Rollback || d.RenewalOf(name) != ""
		if startsAnew || !state.IsProject(written.GetSpec()) {
			continue
		}
		for _, v := range d.sim.endingVolumes(written) {
			m := anonymous.MountAt(written.Spec.Task, v.target)
			named := anonymous.MountAt(declared.Spec.Task, v.target)
			if named.GetSource() == "" {
				named = nil
			}
			if m.GetType() == api.Mount_TMPFS || imagevolume.IsProvisional(v.name) && named == nil {
				continue
			}
			if v.obstacle = d.sim.obstacleTo(v, written, carries); v.obstacle != noObstacle {
				d.uncarried[name] = append(d.uncarried[name], v)
				remark.AddWarnings(changes[name], remark.UnnamedData, unusedComposeVolumeWarnings(v, m)...)
				continue
			}
			request := &skep.VolumeCarry{From: v.name, To: anonymous.SourceInSlot(m, v.slot), Labels: m.GetVolumeOptions().GetLabels()}
			lossAccepted := slices.Contains(d.Options.AcceptedLosses, v.lossName(written))
			carries = append(carries, carry{endingVolume: v, request: request, service: written, named: named, lossAccepted: lossAccepted})
			if lossAccepted {
				continue
			}
			remark.Add(changes[name], remark.Remark{
				Code: remark.UnnamedData, Severity: remark.Note,
				Text: fmt.Sprintf("volume %s gets the files of its anonymous volume at %.200s on %s", request.To, v.target, state.NodeName(v.node)),
			})
		}
	}
	return carries
}

// unusedComposeVolumeWarnings warns that a service ignores its anonymous volume from Compose, because the new volume
// exists already. This is no loss, because the user may have copied the files by hand.
func unusedComposeVolumeWarnings(v endingVolume, m *api.Mount) []string {
	if v.project == "" || v.obstacle != exists || !v.hasWrites {
		return nil
	}
	return []string{fmt.Sprintf("it uses the existing volume %s at %.200s, and not the anonymous volume %s of Compose on %s; "+
		"to use that instead, mount a volume with a new name there", anonymous.SourceInSlot(m, v.slot), v.target, v.name, state.NodeName(v.node))}
}

// endingVolumes returns the volumes that the deploy of a service takes out of use.
func (s *simulation) endingVolumes(written *api.Service) []endingVolume {
	found := s.endingProvisional(written)
	old, isDeployed := s.Before.Services.Named(store.NameOf(written))
	if !isDeployed {
		return append(found, s.composeVolumes(written)...)
	}
	if model.Job(written.Spec) { // each of its runs has had a new anonymous volume
		return found
	}
	for _, t := range s.replacedTasks(old) {
		volumes, _ := anonymous.VolumesOf(s.Before, s.index(), t)
		for _, v := range volumes {
			ending := endingVolume{name: v.Source, target: v.Target, node: v.Node, slot: t.Slot, hasWrites: !v.Unwritten, task: t}
			if v.Directory != "" && !slices.ContainsFunc(found, ending.isSame) { // without a directory, see unmeasuredText
				found = append(found, ending)
			}
		}
	}
	return found
}

// obstacleTo returns why svc cannot get the files of v, or noObstacle. others are the carries decided so far.
func (s *simulation) obstacleTo(v endingVolume, svc *api.Service, others []carry) carryObstacle {
	m := anonymous.MountAt(svc.Spec.Task, v.target)
	if m == nil || anonymous.IsMount(m) {
		return staysAnonymous
	}
	to := anonymous.SourceInSlot(m, v.slot)
	if imagevolume.IsBuilt(to) && !s.matchesBuild(v, svc) {
		return hidesBuild
	}
	if !isPlainVolume(m, to) {
		return otherStorage
	}
	// An image volume that exists without a claim may be left from a failed deploy, so it is no obstacle here. The node
	// checks whether the volume contains other files.
	if s.isClaimed(to) || !imagevolume.Is(store.NameOf(svc), m) && s.hasVolume(to) {
		return exists
	}
	if imagevolume.IsBuilt(to) && s.index().Volume(v.node.GetId(), to) != nil { // it has no claim, and an undo leaves it behind
		return exists
	}
	if !s.mayRunOn(v, svc) {
		return otherNode
	}
	isGlobal := model.IsGlobal(svc.Spec)
	isTaken := slices.ContainsFunc(others, func(c carry) bool { return c.request.To == to && (!isGlobal || c.node == v.node) })
	isBeyondScale := v.task == nil && !isGlobal && v.slot > max(1, svc.Spec.GetReplicated().GetReplicas())
	if isTaken || isBeyondScale {
		return noReplica
	}
	return noObstacle
}

// isPlainVolume reports whether m mounts the whole directory of a local volume, which has the given name on every node.
func isPlainVolume(m *api.Mount, name string) bool {
	options := m.GetVolumeOptions()
	return m.Type == api.Mount_VOLUME && options.GetDriverConfig() == nil && options.GetSubpath() == "" && !strings.Contains(name, "{{")
}

// matchesBuild reports whether v was used with the image that svc gets, so that the files of v hide no newer code. A
// volume from Compose must also have been written to, because Compose keeps anonymous volumes across images, and an
// unwritten volume may only contain an older image's files.
func (s *simulation) matchesBuild(v endingVolume, svc *api.Service) bool {
	if v.task != nil {
		return anonymous.SameImage(v.task.Spec, svc.Spec.Task)
	}
	shipped, _ := collection.ShippedImages().Get(s.Before, state.ShippedImageID(svc.Spec.Task.GetContainer().GetImage()))
	for _, p := range s.index().Inventory(v.node.GetId()).GetReport().GetComposePredecessors() {
		if p.Project != v.project || !claims.HasKey(svc, p.Service) {
			continue
		}
		return v.hasWrites && slices.ContainsFunc(shipped.GetDocuments(), func(d *skep.ShippedImage_Document) bool {
			return fmt.Sprintf("sha256:%x", sha256.Sum256(d.Content)) == p.GetBuild().GetImageId()
		})
	}
	return false
}

// mayRunOn reports whether the replica that gets the files of v can run on v.node. A replica normally follows its volume.
// But a new single service is placed with the rest of its project, so the simulation must not have chosen another node.
func (s *simulation) mayRunOn(v endingVolume, svc *api.Service) bool {
	if !fit.Available(v.node) || !model.MeetsConstraints(v.node, svc.Spec.Task.GetPlacement()) {
		return false
	}
	if v.task != nil || !placement.IsSingle(svc.Spec) {
		return true
	}
	for t := range s.Store.Read().TasksOf(svc.Id) {
		if t.NodeId != "" && t.NodeId != v.node.GetId() {
			return false
		}
	}
	return true
}

// isClaimed reports whether a service has had data in a volume that still exists.
func (s *simulation) isClaimed(volume string) bool {
	return slices.ContainsFunc(s.claimsBefore(), func(c *skep.VolumeClaim) bool {
		return c.Volume == volume && claims.StateOf(c) != claims.Discarded
	})
}
