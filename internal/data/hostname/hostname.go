package hostname

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// OfContainer returns the host name that an engine gives the container with an ID.
func OfContainer(id string) string { return fmt.Sprintf("%.12s", id) }

// Assign labels t, which is being assigned to the node that has sent report, and records the name of its replica.
func Assign(s *store.Snapshot, t *api.Task, report *skep.VolumeReport, out collection.Writer) {
	svc, _ := s.Services.Get(t.GetServiceId())
	if !applies(svc, t) {
		return
	}
	replica := replicaOf(svc, t.GetSlot())
	last, recorded := lastRun(s, svc, t.GetSlot()), recordOf(s, replica)
	name := cmp.Or(recorded, chosenByEngine(svc, last), derived(replica))
	if last == nil { // Compose may have had the data since the name was recorded
		name = cmp.Or(underCompose(report, replica), name)
	}
	state.SetHostName(t, name)
	if name != recorded {
		Record(s, &skep.ReplicaName{Replica: replica, HostName: name}, out)
	}
}

// Unrecorded returns the names that the replicas of svc have got from their engines, as under an earlier release. They
// must be recorded before the tasks are gone. svc may be nil.
func Unrecorded(s *store.Snapshot, svc *api.Service) (names []*skep.ReplicaName) {
	if !state.IsProject(svc.GetSpec()) {
		return nil
	}
	var slots []uint64
	for t := range s.TasksOf(svc.GetId()) {
		slots = append(slots, t.GetSlot())
	}
	slices.Sort(slots)
	for _, slot := range slices.Compact(slots) {
		replica, last := replicaOf(svc, slot), lastRun(s, svc, slot)
		name, recorded := chosenByEngine(svc, last), recordOf(s, replica)
		if name == "" || name == recorded {
			continue
		}
		if recorded == "" || runs(last) { // an older leader may have replaced the task
			names = append(names, &skep.ReplicaName{Replica: replica, HostName: name})
		}
	}
	return names
}

// Record stores the name of a replica.
func Record(s *store.Snapshot, name *skep.ReplicaName, out collection.Writer) {
	_ = collection.HostNames().Plan(s, out, name) // both names come from messages, so they can be encoded
}

// Apply returns t as its node gets it. It does not modify t.
func Apply(t *api.Task) *api.Task {
	name := state.HostName(t)
	if name == "" || t.GetSpec().GetContainer() == nil {
		return t
	}
	sent := model.Shallow(t)
	sent.Spec = proto.CloneOf(t.Spec)
	sent.Spec.GetContainer().Hostname = name
	return sent
}

// applies reports whether a task of svc, which may be nil, gets the name of its replica.
func applies(svc *api.Service, t *api.Task) bool {
	spec, container := svc.GetSpec(), t.GetSpec().GetContainer()
	switch {
	case !state.IsProject(spec), spec.GetReplicated() == nil:
		return false
	case spec.GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST: // two containers would have the name
		return false
	case container.GetHostname() != "", sharesHostName(t):
		return false
	case slices.ContainsFunc(container.GetMounts(), isDockerSocket): // such programs find their container by the host name
		return false
	}
	return claims.WritesLastingData(svc, t)
}

// sharesHostName reports whether t has the host name of something else, with which it shares a namespace.
func sharesHostName(t *api.Task) bool {
	if h := state.HostSettingsOf(t.GetSpec()); h.UTS != "" || h.NetworkOf != "" {
		return true
	}
	return slices.ContainsFunc(t.GetNetworks(), func(a *api.NetworkAttachment) bool {
		return a.GetNetwork().GetSpec().GetAnnotations().GetName() == "host"
	})
}

func isDockerSocket(m *api.Mount) bool { return path.Base(m.GetSource()) == "docker.sock" }

func replicaOf(svc *api.Service, slot uint64) string {
	return fmt.Sprintf("%s.%d", store.NameOf(svc), slot)
}

// derived returns the name of a new replica. It needs no record, so a new swarm gives the same data the same name.
func derived(replica string) string { return fmt.Sprintf("skep-%.6x", sha256.Sum256([]byte(replica))) }

func recordOf(s *store.Snapshot, replica string) string {
	record, _ := collection.HostNames().Get(s, state.HostNameID(replica))
	return record.GetHostName()
}

func underCompose(report *skep.VolumeReport, replica string) string {
	for _, n := range report.GetComposeHostNames() {
		if n.Replica == replica {
			return n.HostName
		}
	}
	return ""
}

// chosenByEngine returns the host name of t, which may be nil, if it should have had that of its replica.
func chosenByEngine(svc *api.Service, t *api.Task) string {
	if state.HostName(t) != "" || !applies(svc, t) {
		return ""
	}
	return OfContainer(t.GetStatus().GetContainer().GetContainerId())
}

// lastRun returns the task of a slot that runs, or else the last one to end, or nil. The newest task may be that of a
// cancelled update, whose container never started.
func lastRun(s *store.Snapshot, svc *api.Service, slot uint64) (last *api.Task) {
	for t := range s.TasksInSlot(svc.GetId(), slot) {
		if runs(t) && model.Wanted(t.GetDesiredState()) {
			return t
		}
		if hasRun(t) && (last == nil || model.StateChangedAt(t).After(model.StateChangedAt(last))) {
			last = t
		}
	}
	return last
}

func runs(t *api.Task) bool {
	status := t.GetStatus().GetState()
	return status == api.TaskState_STARTING || status == api.TaskState_RUNNING
}

func hasRun(t *api.Task) bool {
	status := t.GetStatus().GetState()
	hasContainer := t.GetStatus().GetContainer().GetContainerId() != ""
	return hasContainer && status >= api.TaskState_STARTING && status != api.TaskState_REJECTED
}
