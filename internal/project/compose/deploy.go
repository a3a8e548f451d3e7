package compose

import (
	"time"

	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/cli/opts"
	"github.com/moby/moby/api/types/swarm"
)

func (s serviceBuilder) mode() swarm.ServiceMode {
	var out swarm.ServiceMode
	replicas := s.Deploy.Replicas
	switch s.Deploy.Mode {
	case "", "replicated":
		return swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: replicas}}
	case "replicated-job":
		return swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: replicas, TotalCompletions: replicas}}
	case "global":
		out.Global = &swarm.GlobalService{}
	case "global-job":
		out.GlobalJob = &swarm.GlobalJob{}
	default:
		modes := []string{"replicated", "global", "replicated-job", "global-job"}
		s.failf(s.key+".deploy.mode", "unknown mode %.40q; %s", s.Deploy.Mode, suggestChoice(s.Deploy.Mode, modes))
		return swarm.ServiceMode{Replicated: &swarm.ReplicatedService{}}
	}
	if replicas != nil {
		s.failf(s.key+".deploy.replicas", "does not apply in mode %s, which runs one task per node; remove it", s.Deploy.Mode)
	}
	return out
}

func (s serviceBuilder) placement() *swarm.Placement {
	p := s.Deploy.Placement
	out := &swarm.Placement{Constraints: p.Constraints, MaxReplicas: p.MaxReplicas}
	for _, preference := range p.Preferences {
		out.Preferences = append(out.Preferences, swarm.PlacementPreference{Spread: &swarm.SpreadOver{SpreadDescriptor: preference.Spread}})
	}
	return out
}

func (s serviceBuilder) resources() *swarm.ResourceRequirements {
	out := &swarm.ResourceRequirements{}
	if l := s.Deploy.Resources.Limits; l != nil {
		out.Limits = &swarm.Limit{NanoCPUs: s.nanoCPUs("limits", l.NanoCPUs), MemoryBytes: int64(l.MemoryBytes), Pids: l.Pids}
	}
	if r := s.Deploy.Resources.Reservations; r != nil {
		out.Reservations = &swarm.Resources{NanoCPUs: s.nanoCPUs("reservations", r.NanoCPUs), MemoryBytes: int64(r.MemoryBytes)}
		for _, generic := range r.GenericResources {
			out.Reservations.GenericResources = append(out.Reservations.GenericResources,
				swarm.GenericResource{DiscreteResourceSpec: (*swarm.DiscreteGenericResource)(generic.DiscreteResourceSpec)})
		}
	}
	return out
}

func (s serviceBuilder) nanoCPUs(section, cpus string) int64 {
	if cpus == "" {
		return 0
	}
	n, err := opts.ParseCPUs(cpus)
	if err != nil {
		s.failf(s.key+".deploy.resources."+section+".cpus", "%.40q is not a number of CPUs; write it as 0.5 or 2", cpus)
	}
	return n
}

// restartPolicy converts deploy.restart_policy, or else restart.
func (s serviceBuilder) restartPolicy() *swarm.RestartPolicy {
	key := s.key + ".restart"
	if p := s.Deploy.RestartPolicy; p != nil {
		if s.Restart != "" {
			s.warnf(s.at(key), "ignored: deploy.restart_policy takes precedence")
		}
		return &swarm.RestartPolicy{
			Condition: restartCondition(p.Condition), MaxAttempts: p.MaxAttempts,
			Delay: types.ConvertDurationPtr(p.Delay), Window: types.ConvertDurationPtr(p.Window),
		}
	}
	p, err := opts.ParseRestartPolicy(s.Restart)
	known := p.IsNone() || p.IsAlways() || p.IsUnlessStopped() || p.IsOnFailure()
	switch {
	case s.Restart == "":
	case err != nil || p.MaximumRetryCount < 0 || !known:
		s.failf(key, "unknown policy %.40q: choose no, always, unless-stopped or on-failure[:ATTEMPTS]", s.Restart)
	case p.IsNone():
		s.warnf(s.at(key), "ignored, as by docker stack deploy: to prevent restarts, set deploy.restart_policy.condition to none")
	case p.IsOnFailure():
		return &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure, MaxAttempts: new(uint64(p.MaximumRetryCount))}
	default:
		return &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny}
	}
	return nil
}

// restartCondition also accepts the policies of a container, as docker compose does.
func restartCondition(name string) swarm.RestartPolicyCondition {
	switch name {
	case "always", "unless-stopped":
		return swarm.RestartPolicyConditionAny
	case "no":
		return swarm.RestartPolicyConditionNone
	}
	return swarm.RestartPolicyCondition(name)
}

func updateConfig(u *types.UpdateConfig) *swarm.UpdateConfig {
	if u == nil {
		return nil
	}
	return &swarm.UpdateConfig{
		Parallelism: valueOr(u.Parallelism, 1), Order: swarm.UpdateOrder(u.Order), Delay: time.Duration(u.Delay),
		Monitor: time.Duration(u.Monitor), MaxFailureRatio: u.MaxFailureRatio, FailureAction: swarm.FailureAction(u.FailureAction),
	}
}
