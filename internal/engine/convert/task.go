package convert

import (
	"net/netip"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/model"
)

var taskStates = enum[api.TaskState, swarm.TaskState]{
	api.TaskState_NEW:       swarm.TaskStateNew,
	api.TaskState_PENDING:   swarm.TaskStatePending,
	api.TaskState_ASSIGNED:  swarm.TaskStateAssigned,
	api.TaskState_ACCEPTED:  swarm.TaskStateAccepted,
	api.TaskState_PREPARING: swarm.TaskStatePreparing,
	api.TaskState_READY:     swarm.TaskStateReady,
	api.TaskState_STARTING:  swarm.TaskStateStarting,
	api.TaskState_RUNNING:   swarm.TaskStateRunning,
	api.TaskState_COMPLETE:  swarm.TaskStateComplete,
	api.TaskState_SHUTDOWN:  swarm.TaskStateShutdown,
	api.TaskState_FAILED:    swarm.TaskStateFailed,
	api.TaskState_REJECTED:  swarm.TaskStateRejected,
	api.TaskState_REMOVE:    swarm.TaskStateRemove,
	api.TaskState_ORPHANED:  swarm.TaskStateOrphaned,
}

// Task returns the Docker form of a task.
func Task(t *api.Task) swarm.Task {
	out := swarm.Task{
		ID:           t.GetId(),
		Meta:         meta(t.GetMeta()),
		Annotations:  annotations(t.GetAnnotations()),
		Spec:         TaskSpec(t.GetSpec()),
		ServiceID:    t.GetServiceId(),
		Slot:         int(t.GetSlot()),
		NodeID:       t.GetNodeId(),
		Status:       taskStatus(t.GetStatus()),
		DesiredState: taskStates[t.GetDesiredState()],
		NetworksAttachments: each(t.GetNetworks(), func(a *api.NetworkAttachment) swarm.NetworkAttachment {
			return swarm.NetworkAttachment{Network: TaskNetwork(a.Network), Addresses: TaskAddresses(a)}
		}),
		GenericResources: each(t.GetAssignedGenericResources(), genericResource),
		Volumes: each(t.GetVolumes(), func(v *api.VolumeAttachment) swarm.VolumeAttachment {
			return swarm.VolumeAttachment{ID: v.Id, Source: v.Source, Target: v.Target}
		}),
	}
	if model.Disconnected(t) {
		// Proxies such as Traefik send traffic to every running task. Orphaned is Docker's state for
		// a task whose node is gone.
		out.Status.State, out.Status.Err = swarm.TaskStateOrphaned, model.DisconnectedText
	}
	if i := t.GetJobIteration(); i != nil {
		out.JobIteration = &swarm.Version{Index: i.Index}
	}
	return out
}

// TaskAddresses returns a task's addresses on one network.
func TaskAddresses(a *api.NetworkAttachment) []netip.Prefix {
	return parsable(a.GetAddresses(), netip.ParsePrefix)
}

func taskStatus(s *api.TaskStatus) swarm.TaskStatus {
	out := swarm.TaskStatus{
		Timestamp:  timestamp(s.GetTimestamp()),
		State:      taskStates[s.GetState()],
		Message:    s.GetMessage(),
		Err:        s.GetErr(),
		PortStatus: swarm.PortStatus{Ports: each(s.GetPortStatus().GetPorts(), port)},
	}
	if c := s.GetContainer(); c != nil {
		out.ContainerStatus = &swarm.ContainerStatus{ContainerID: c.ContainerId, PID: int(c.Pid), ExitCode: int(c.ExitCode)}
	}
	return out
}
