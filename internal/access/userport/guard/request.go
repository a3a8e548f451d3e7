package guard

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/volumedefs"
	"skep/model"
	"skep/store"
)

// checkRequest refuses a request that names what is not the caller's. It runs before the handler,
// whose own errors could describe such an object.
func checkRequest(c *rights.Caller, s *store.Snapshot, request proto.Message, onEngines ...*skep.VolumeDefinition) error {
	if c.Role() == skep.Rights_READ {
		if r, ok := request.(interface{ GetShowEnv() bool }); ok && r.GetShowEnv() {
			return c.Admit(rights.Deployers, "showing environment values")
		}
		return nil
	}
	switch r := request.(type) {
	case *skep.StackPart:
		if r.GetOptions().GetDeploy().GetBackup() {
			return c.Admit(rights.Admins, "a backup before a deploy")
		}
		if r.GetOptions() != nil {
			return checkStack(c, r.GetOptions().GetName())
		}
	case *skep.SuspendJobRequest:
		if err := checkSeen[*api.Service](c, s, r.GetServiceId()); err != nil {
			return err
		}
		job, _ := s.Services.Get(r.GetServiceId())
		return checkHostService(c, job)
	case *api.SubscribeLogsRequest:
		return checkLogs(c, s, r.GetSelector())
	case *skep.ResolveImageRequest:
		return checkLogin(c, s, r.GetImage())
	case interface{ GetTask() *skep.TaskSelector }:
		if r.GetTask() != nil {
			return checkExec(c, s, r.GetTask().GetServiceId(), onEngines...)
		}
	case interface{ GetStack() string }:
		return checkStack(c, r.GetStack())
	case interface{ GetServiceId() string }:
		return checkSeen[*api.Service](c, s, r.GetServiceId())
	case interface{ GetTaskId() string }:
		return checkSeen[*api.Task](c, s, r.GetTaskId())
	case interface{ GetNetworkId() string }:
		return checkSeen[*api.Network](c, s, r.GetNetworkId())
	case interface{ GetSecretId() string }:
		return checkSeen[*api.Secret](c, s, r.GetSecretId())
	case interface{ GetConfigId() string }:
		return checkSeen[*api.Config](c, s, r.GetConfigId())
	case interface{ GetVolumeId() string }:
		return checkSeen[*api.Volume](c, s, r.GetVolumeId())
	case *skep.StatsRequest:
		return checkSeen[*api.Service](c, s, r.GetServiceIds()...)
	}
	return nil
}

func checkStack(c *rights.Caller, stack string) error {
	if c.Deploys(stack) {
		return nil
	}
	return c.Require("this stack", rights.Grant{Kind: rights.StackGrant, Value: stack})
}

// checkSeen returns the same error for an object that is hidden as for one that does not exist.
func checkSeen[T store.Object](c *rights.Caller, s *store.Snapshot, ids ...string) error {
	for _, id := range ids {
		if o, ok := store.Get[T](s, id); !ok || !c.Sees(subjectOf(s, o)) {
			return model.Errorf(model.NotFound, "%s %.80q not found; check the ID", store.KindOf(o), id)
		}
	}
	return nil
}

// subjectOf is like rights.SubjectOf, but puts a task into the stack that its service has now.
func subjectOf(s *store.Snapshot, o store.Object) rights.Subject {
	if t, ok := o.(*api.Task); ok {
		if service, ok := s.Services.Get(t.GetServiceId()); ok {
			return rights.Subject{Kind: store.KindTask, Stack: rights.SubjectOf(service).Stack}
		}
	}
	return rights.SubjectOf(o)
}

func checkLogs(c *rights.Caller, s *store.Snapshot, selector *api.LogSelector) error {
	if len(selector.GetNodeIds()) > 0 {
		return c.Admit(rights.Readers, "reading the logs of a node")
	}
	if err := checkSeen[*api.Service](c, s, selector.GetServiceIds()...); err != nil {
		return err
	}
	return checkSeen[*api.Task](c, s, selector.GetTaskIds()...)
}

// checkExec refuses to enter a service if the caller could not have deployed one of its tasks. A
// command in a task can use everything that the task has.
func checkExec(c *rights.Caller, s *store.Snapshot, serviceID string, onEngines ...*skep.VolumeDefinition) error {
	if err := checkSeen[*api.Service](c, s, serviceID); err != nil {
		return err
	}
	service, _ := s.Services.Get(serviceID)
	for _, spec := range volumedefs.RunningSpecs(s, service) {
		spec.Endpoint = nil // a task cannot change the published ports
		if err := checkSpec(c, s, spec, onEngines...); err != nil {
			return err
		}
	}
	return nil
}
