package model

import (
	"strconv"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
)

// MaxTasksOfService limits replicas, max_concurrent and total_completions so that a typo cannot
// fill the store with tasks.
const MaxTasksOfService = 1_000_000

// MaxServiceSpec is the maximum encoded size of a service spec in bytes. A service holds two
// specs and two more copies of its ports, and must fit in one raft entry (1.5 MiB). So must the
// two tasks written when a slot is updated.
const MaxServiceSpec = 256 << 10

// CheckService validates a service spec in isolation. Errors have kind Invalid, Exhausted for an
// oversized spec, or Unimplemented for the attachment runtime. Name and port conflicts and
// references are checked in the storing transaction, and templates by package template.
func CheckService(spec *api.ServiceSpec) error {
	if spec == nil {
		return Errorf(Invalid, "service spec is required")
	}
	if err := CheckName("service", spec.GetAnnotations().GetName()); err != nil {
		return err
	}
	if err := CheckWellFormed("service", spec); err != nil {
		return err
	}
	if err := checkTask(spec.GetTask()); err != nil {
		return err
	}
	if err := checkMode(spec); err != nil {
		return err
	}
	if err := checkUpdates(spec); err != nil {
		return err
	}
	if err := checkSkepLabels(spec.GetAnnotations().GetLabels()); err != nil {
		return err
	}
	if err := state.CheckSchedule(spec); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if err := checkReadSocket(spec); err != nil {
		return err
	}
	if _, err := state.LoopbackPorts(spec.GetTask()); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if err := state.CheckHostSettings(spec); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if err := state.CheckLimits(spec); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if err := checkDisconnectGrace(spec); err != nil {
		return err
	}
	if err := checkEndpoint(spec.GetEndpoint()); err != nil {
		return err
	}
	if size := proto.Size(spec); size > MaxServiceSpec {
		return Errorf(Exhausted, "service spec is %d bytes, the limit is %d: put large content into configs and secrets", size, MaxServiceSpec)
	}
	return checkProbedPort(spec)
}

// checkSkepLabels validates the service labels that Skep interprets.
func checkSkepLabels(labels map[string]string) error {
	if err := state.CheckServiceLabels(labels); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	return nil
}

// IsGlobal reports whether spec is a global service or a global job.
func IsGlobal(spec *api.ServiceSpec) bool {
	return spec.GetGlobal() != nil || spec.GetGlobalJob() != nil
}

// Job reports whether spec describes a job: tasks that run to completion.
func Job(spec *api.ServiceSpec) bool {
	switch spec.GetMode().(type) {
	case *api.ServiceSpec_ReplicatedJob, *api.ServiceSpec_GlobalJob:
		return true
	}
	return false
}

// IsProjectDaemon reports whether a service belongs to a project and is meant to keep running, so it is no job.
func IsProjectDaemon(spec *api.ServiceSpec) bool { return state.IsProject(spec) && !Job(spec) }

// RunsAgain reports whether updating a job starts a new run. Every update does, except one that
// changes only max_concurrent, which applies to the current run, or one to a scheduled job.
func RunsAgain(before, after *api.ServiceSpec) bool {
	if state.Scheduled(after) {
		return false
	}
	if before.GetReplicatedJob() == nil || after.GetReplicatedJob() == nil {
		return true
	}
	concurrency := after.GetReplicatedJob().GetMaxConcurrent()
	if before.GetReplicatedJob().GetMaxConcurrent() == concurrency {
		return true
	}
	mode := Shallow(before.GetReplicatedJob())
	mode.MaxConcurrent = concurrency
	before = Shallow(before)
	before.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: mode}
	return !proto.Equal(before, after)
}

// ModeName returns "replicated", "global", "replicated job", "global job", or "" if no mode is
// set.
func ModeName(spec *api.ServiceSpec) string {
	switch spec.GetMode().(type) {
	case *api.ServiceSpec_Replicated:
		return "replicated"
	case *api.ServiceSpec_Global:
		return "global"
	case *api.ServiceSpec_ReplicatedJob:
		return "replicated job"
	case *api.ServiceSpec_GlobalJob:
		return "global job"
	}
	return ""
}

func checkMode(spec *api.ServiceSpec) error {
	if ModeName(spec) == "" {
		return Errorf(Invalid, "service has no mode: set replicated, global, replicated_job or global_job")
	}
	for _, n := range []struct {
		name  string
		value uint64
	}{
		{"replicated.replicas", spec.GetReplicated().GetReplicas()},
		{"replicated_job.max_concurrent", spec.GetReplicatedJob().GetMaxConcurrent()},
		{"replicated_job.total_completions", spec.GetReplicatedJob().GetTotalCompletions()},
	} {
		if n.value > MaxTasksOfService {
			// Print as signed, because a client's -1 arrives as 2⁶⁴-1.
			return Errorf(Invalid, "%s is %d: must be between 0 and %d", n.name, int64(n.value), MaxTasksOfService)
		}
	}
	return nil
}

func checkUpdates(spec *api.ServiceSpec) error {
	if Job(spec) && spec.GetUpdate() != nil {
		return Errorf(Invalid, "jobs may not have an update config: updating a job reruns it; remove the update settings")
	}
	if err := checkUpdate("update", spec.GetUpdate()); err != nil {
		return err
	}
	return checkUpdate("rollback", spec.GetRollback())
}

func checkUpdate(what string, u *api.UpdateConfig) error {
	if r := u.GetMaxFailureRatio(); !(r >= 0 && r <= 1) {
		return Errorf(Invalid, "%s.max_failure_ratio is %v: must be between 0 and 1", what, r)
	}
	return nil
}

const maxPort = 65535

func checkEndpoint(e *api.EndpointSpec) error {
	type published struct {
		port     uint32
		protocol api.PortConfig_Protocol
	}
	seen := make(map[published]bool, len(e.GetPorts()))
	for i, p := range e.GetPorts() {
		if p.GetTargetPort() > maxPort || p.GetPublishedPort() > maxPort {
			return Errorf(Invalid, "endpoint.ports.%d is %s: the maximum port is %d", i, PortText(p), maxPort)
		}
		if e.GetMode() == api.EndpointSpec_DNSRR && p.GetPublishMode() == api.PortConfig_INGRESS {
			return Errorf(Invalid, "port %s is published in ingress mode, which cannot be used with endpoint mode dnsrr: use endpoint mode vip or publish the port with mode=host", PortText(p))
		}
		if p.GetPublishedPort() == 0 {
			continue
		}
		key := published{p.GetPublishedPort(), p.GetProtocol()}
		if seen[key] {
			return Errorf(Invalid, "port %s is published twice: remove the duplicate", PortText(p))
		}
		seen[key] = true
	}
	return nil
}

// PortText formats p as published:target/protocol. The published port is 0 until allocated.
func PortText(p *api.PortConfig) string {
	protocol := "tcp"
	switch p.GetProtocol() {
	case api.PortConfig_UDP:
		protocol = "udp"
	case api.PortConfig_SCTP:
		protocol = "sctp"
	}
	return strconv.FormatUint(uint64(p.GetPublishedPort()), 10) + ":" +
		strconv.FormatUint(uint64(p.GetTargetPort()), 10) + "/" + protocol
}
