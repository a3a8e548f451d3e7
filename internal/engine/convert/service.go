package convert

import (
	"cmp"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

var (
	failureActions = enum[api.UpdateConfig_FailureAction, swarm.FailureAction]{
		api.UpdateConfig_PAUSE:    swarm.UpdateFailureActionPause,
		api.UpdateConfig_CONTINUE: swarm.UpdateFailureActionContinue,
		api.UpdateConfig_ROLLBACK: swarm.UpdateFailureActionRollback,
	}
	updateOrders = enum[api.UpdateConfig_UpdateOrder, swarm.UpdateOrder]{
		api.UpdateConfig_STOP_FIRST:  swarm.UpdateOrderStopFirst,
		api.UpdateConfig_START_FIRST: swarm.UpdateOrderStartFirst,
	}
	updateStates = enum[api.UpdateStatus_UpdateState, swarm.UpdateState]{
		api.UpdateStatus_UPDATING:           swarm.UpdateStateUpdating,
		api.UpdateStatus_PAUSED:             swarm.UpdateStatePaused,
		api.UpdateStatus_COMPLETED:          swarm.UpdateStateCompleted,
		api.UpdateStatus_ROLLBACK_STARTED:   swarm.UpdateStateRollbackStarted,
		api.UpdateStatus_ROLLBACK_PAUSED:    swarm.UpdateStateRollbackPaused,
		api.UpdateStatus_ROLLBACK_COMPLETED: swarm.UpdateStateRollbackCompleted,
	}
)

// Service returns the Docker form of a service, without ServiceStatus.
func Service(s *api.Service) swarm.Service {
	out := swarm.Service{ID: s.GetId(), Meta: meta(s.GetMeta()), Spec: ServiceSpec(s.GetSpec()), Endpoint: endpoint(s.GetEndpoint())}
	if previous := s.GetPreviousSpec(); previous != nil {
		out.PreviousSpec = new(ServiceSpec(previous))
	}
	if u := s.GetUpdateStatus(); u != nil {
		out.UpdateStatus = &swarm.UpdateStatus{
			State:       updateStates[u.State],
			StartedAt:   optionalTime(u.StartedAt),
			CompletedAt: optionalTime(u.CompletedAt),
			Message:     u.Message,
		}
	}
	if j := s.GetJobStatus(); j != nil {
		out.JobStatus = &swarm.JobStatus{JobIteration: swarm.Version{Index: j.JobIteration.GetIndex()}, LastExecution: timestamp(j.LastExecution)}
	}
	return out
}

// ServiceWithDefaults is like Service, but fills in the spec's defaults and empty sections.
func ServiceWithDefaults(s *api.Service) swarm.Service {
	out := Service(s)
	out.Spec = ServiceSpec(model.WithDefaults(s.GetSpec()))
	if t := &out.Spec.TaskTemplate; t.Runtime == swarm.RuntimeContainer {
		t.Resources = cmp.Or(t.Resources, &swarm.ResourceRequirements{})
		t.Placement = cmp.Or(t.Placement, &swarm.Placement{})
		t.ContainerSpec.DNSConfig = cmp.Or(t.ContainerSpec.DNSConfig, &swarm.DNSConfig{})
	}
	return out
}

// ServiceSpec returns the Docker form of a service spec. Networks in the deprecated service-level
// field appear in the task template.
func ServiceSpec(s *api.ServiceSpec) swarm.ServiceSpec {
	out := swarm.ServiceSpec{
		Annotations:    annotations(s.GetAnnotations()),
		TaskTemplate:   TaskSpec(s.GetTask()),
		UpdateConfig:   updateConfig(s.GetUpdate()),
		RollbackConfig: updateConfig(s.GetRollback()),
		EndpointSpec:   endpointSpec(s.GetEndpoint()),
	}
	if s.GetTask().GetContainer() != nil {
		out.TaskTemplate.Runtime = swarm.RuntimeContainer
	}
	if len(out.TaskTemplate.Networks) == 0 {
		out.TaskTemplate.Networks = each(s.GetNetworks(), attachmentConfig)
	}
	switch m := s.GetMode().(type) {
	case *api.ServiceSpec_Replicated:
		out.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(m.Replicated.GetReplicas())}
	case *api.ServiceSpec_Global:
		out.Mode.Global = &swarm.GlobalService{}
	case *api.ServiceSpec_ReplicatedJob:
		out.Mode.ReplicatedJob = &swarm.ReplicatedJob{
			MaxConcurrent:    new(m.ReplicatedJob.GetMaxConcurrent()),
			TotalCompletions: new(m.ReplicatedJob.GetTotalCompletions()),
		}
	case *api.ServiceSpec_GlobalJob:
		out.Mode.GlobalJob = &swarm.GlobalJob{}
	}
	return out
}

// ParseServiceSpec converts the spec of a new service. The caller resolves network names to IDs.
func ParseServiceSpec(s swarm.ServiceSpec) (*api.ServiceSpec, error) {
	var p parser
	out := &api.ServiceSpec{
		Annotations: parseAnnotations(s.Annotations),
		Task:        p.taskSpec(s.TaskTemplate),
		Update:      p.updateConfig(s.UpdateConfig),
		Rollback:    p.updateConfig(s.RollbackConfig),
		Endpoint:    p.endpointSpec(s.EndpointSpec),
	}
	p.setMode(out, s.Mode)
	return out, p.err
}

// ParseServiceUpdate converts a spec that replaces old. It keeps the parts of old that the Docker
// API cannot express. An unchanged task template or container spec is kept exactly, because even an
// equivalent encoding would replace every task.
func ParseServiceUpdate(old *api.ServiceSpec, s swarm.ServiceSpec) (*api.ServiceSpec, error) {
	next, err := ParseServiceSpec(s)
	if err != nil {
		return nil, err
	}
	next.Annotations.Indices = old.GetAnnotations().GetIndices()
	unchanged := new(parser).taskSpec(ServiceSpec(old).TaskTemplate)
	if proto.Equal(next.Task, unchanged) {
		next.Task, next.Networks = proto.CloneOf(old.GetTask()), old.GetNetworks()
		return next, nil
	}
	next.Task.ResourceReferences = old.GetTask().GetResourceReferences()
	if proto.Equal(next.Task.GetContainer(), unchanged.GetContainer()) {
		next.Task.Runtime = proto.CloneOf(old.GetTask()).GetRuntime()
	} else if generic := old.GetTask().GetGeneric(); generic != nil {
		return nil, model.Errorf(model.Invalid, "service %s uses the %s runtime, so container settings do not apply; change it with swarmctl service update",
			old.GetAnnotations().GetName(), generic.Kind)
	}
	return next, nil
}

func (p *parser) setMode(spec *api.ServiceSpec, m swarm.ServiceMode) {
	switch m {
	case swarm.ServiceMode{Replicated: m.Replicated}: // also the default
		replicas := valueOr(m.Replicated, swarm.ReplicatedService{}).Replicas
		spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: valueOr(replicas, 1)}}
	case swarm.ServiceMode{Global: m.Global}:
		spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}}
	case swarm.ServiceMode{ReplicatedJob: m.ReplicatedJob}:
		concurrent := valueOr(m.ReplicatedJob.MaxConcurrent, 1)
		spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{
			MaxConcurrent:    concurrent,
			TotalCompletions: valueOr(m.ReplicatedJob.TotalCompletions, concurrent),
		}}
	case swarm.ServiceMode{GlobalJob: m.GlobalJob}:
		spec.Mode = &api.ServiceSpec_GlobalJob{GlobalJob: &api.GlobalJob{}}
	default:
		p.fail("invalid Mode: specify only one service mode")
	}
}

func updateConfig(u *api.UpdateConfig) *swarm.UpdateConfig {
	if u == nil {
		return nil
	}
	return &swarm.UpdateConfig{
		Parallelism:     u.Parallelism,
		Delay:           u.Delay.AsDuration(),
		FailureAction:   failureActions[u.FailureAction],
		Monitor:         u.Monitor.AsDuration(),
		MaxFailureRatio: u.MaxFailureRatio,
		Order:           updateOrders[u.Order],
	}
}

func (p *parser) updateConfig(u *swarm.UpdateConfig) *api.UpdateConfig {
	if u == nil {
		return nil
	}
	return &api.UpdateConfig{
		Parallelism:     u.Parallelism,
		Delay:           durationIfSet(u.Delay),
		FailureAction:   failureActions.parse(p, "FailureAction", u.FailureAction),
		Monitor:         durationIfSet(u.Monitor),
		MaxFailureRatio: u.MaxFailureRatio,
		Order:           updateOrders.parse(p, "Order", u.Order),
	}
}
