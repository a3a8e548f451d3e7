package allocator

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/engine/enginesafe"
	"skep/model"
)

func (p *planner) planTask(id string) *blocker {
	t, ok := p.s.Tasks.Get(id)
	svc, exists := p.s.Services.Get(t.GetServiceId())
	if exists && needsOnlyName(t) {
		t = model.Shallow(t)
		name(t, svc)
		p.out.Update(t)
		return nil
	}
	if !ok || !needsAllocation(t) {
		return nil
	}
	if t.GetServiceId() != "" && !exists {
		return nil // the orchestrator will remove it
	}
	if exists {
		ready, blocked := p.allocateService(svc)
		if blocked != nil {
			p.reportBlocked(t, svc, blocked)
			return blocked
		}
		svc = ready
	}
	endpoint, blocked := p.taskEndpoint(svc)
	if blocked != nil {
		p.reportBlocked(t, svc, blocked)
		return blocked
	}
	attachments, blocked := p.attachments(t, svc, endpoint)
	if blocked != nil {
		p.reportBlocked(t, svc, blocked)
		return blocked
	}
	t = model.Shallow(t)
	t.Networks = attachments
	if exists {
		name(t, svc)
		t.Endpoint = endpoint
		p.given, p.plain = endpoint, svc.GetEndpoint()
	}
	t.LogDriver = p.logDriver(t)
	if p.pending == nil {
		p.pending = &api.TaskStatus{
			State:     api.TaskState_PENDING,
			Timestamp: timestamppb.New(p.env.Now),
			Message:   "pending task scheduling",
		}
	}
	t.Status = p.pending
	p.out.Update(t)
	return nil
}

// attachments allocates the network attachments of t, which gets the given endpoint.
func (p *planner) attachments(t *api.Task, svc *api.Service, endpoint *api.Endpoint) ([]*api.NetworkAttachment, *blocker) {
	networks, blocked := p.networks(svc, t.GetSpec())
	if blocked != nil {
		return nil, blocked
	}
	var attachments []*api.NetworkAttachment
	for _, n := range networks {
		if problem := enginesafe.NetworkProblem(n.network); problem != "" {
			return nil, blockedOn(networkQueue(n.network.GetId()), "%s", problem)
		}
		at := &api.NetworkAttachment{Network: n.network, Aliases: n.config.GetAliases(), DriverAttachmentOpts: n.config.GetDriverAttachmentOpts()}
		if hasSubnets(n.network) {
			reserved := virtualIP(endpoint, n.network.GetId()) // no stored object may have it yet
			if at.Addresses, blocked = p.addresses(n.network, t, n.config.GetAddresses(), reserved); blocked != nil {
				return nil, blocked
			}
		}
		attachments = append(attachments, at)
	}
	return attachments, nil
}

// name sets the name and service annotations of t, which must be a private copy.
func name(t *api.Task, svc *api.Service) {
	t.ServiceAnnotations = svc.GetSpec().GetAnnotations()
	if t.GetAnnotations().GetName() != "" {
		return
	}
	annotations := &api.Annotations{}
	if t.GetAnnotations() != nil {
		annotations = model.Shallow(t.GetAnnotations())
	}
	annotations.Name = model.TaskName(t)
	t.Annotations = annotations
}

// reportBlocked keeps t in state NEW and writes the reason to its status.
func (p *planner) reportBlocked(t *api.Task, svc *api.Service, blocked *blocker) {
	if t.GetStatus().GetErr() == blocked.reason {
		return
	}
	t = model.Shallow(t)
	if svc != nil {
		name(t, svc)
	}
	t.Status = &api.TaskStatus{
		State:     api.TaskState_NEW,
		Timestamp: timestamppb.New(p.env.Now),
		Message:   "waiting for its networks and ports",
		Err:       blocked.reason,
	}
	p.out.Update(t)
}
