package convert

import (
	"cmp"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/model"
)

var restartConditions = enum[api.RestartPolicy_RestartCondition, swarm.RestartPolicyCondition]{
	api.RestartPolicy_NONE:       swarm.RestartPolicyConditionNone,
	api.RestartPolicy_ON_FAILURE: swarm.RestartPolicyConditionOnFailure,
	api.RestartPolicy_ANY:        swarm.RestartPolicyConditionAny,
}

// TaskSpec returns the Docker form of a task spec.
func TaskSpec(t *api.TaskSpec) swarm.TaskSpec {
	out := swarm.TaskSpec{
		Resources:     requirements(t.GetResources(), t.GetContainer().GetPidsLimit()),
		RestartPolicy: restartPolicy(t.GetRestart()),
		Placement:     placement(t.GetPlacement()),
		Networks:      each(t.GetNetworks(), attachmentConfig),
		LogDriver:     driver(t.GetLogDriver()),
		ForceUpdate:   t.GetForceUpdate(),
	}
	switch r := t.GetRuntime().(type) {
	case *api.TaskSpec_Container:
		out.ContainerSpec = containerSpec(r.Container)
	case *api.TaskSpec_Generic:
		out.ContainerSpec = genericAsContainer(t)
	case *api.TaskSpec_Attachment:
		out.Runtime = swarm.RuntimeNetworkAttachment
		out.NetworkAttachmentSpec = &swarm.NetworkAttachmentSpec{ContainerID: r.Attachment.GetContainerId()}
	}
	return out
}

// genericAsContainer presents a process as a container, because clients assume that every task has
// a ContainerSpec. The image is deliberately not a valid reference, so nothing can pull it.
func genericAsContainer(t *api.TaskSpec) *swarm.ContainerSpec {
	out := &swarm.ContainerSpec{Image: "(" + t.GetGeneric().GetKind() + ")"}
	if p, err := model.Process(t); err == nil && p != nil {
		out.Command, out.Args, out.Env, out.Dir, out.User = []string{p.Command}, p.Args, p.Env, p.Directory, p.User
	}
	return out
}

func (p *parser) taskSpec(t swarm.TaskSpec) *api.TaskSpec {
	if t.Runtime != "" && t.Runtime != swarm.RuntimeContainer || t.PluginSpec != nil || t.NetworkAttachmentSpec != nil {
		p.fail("unsupported runtime: only container services can be created through the Docker API")
	}
	out := &api.TaskSpec{
		Resources:   p.requirements(t.Resources),
		Restart:     p.restartPolicy(t.RestartPolicy),
		Placement:   p.placement(t.Placement),
		Networks:    each(t.Networks, parseAttachmentConfig),
		LogDriver:   parseDriver(t.LogDriver),
		ForceUpdate: t.ForceUpdate,
	}
	if t.ContainerSpec == nil {
		p.fail("TaskTemplate.ContainerSpec is required")
		return out
	}
	c := p.containerSpec(t.ContainerSpec)
	if t.Resources != nil && t.Resources.Limits != nil {
		c.PidsLimit = t.Resources.Limits.Pids
	}
	out.Runtime = &api.TaskSpec_Container{Container: c}
	return out
}

func attachmentConfig(a *api.NetworkAttachmentConfig) swarm.NetworkAttachmentConfig {
	return swarm.NetworkAttachmentConfig{Target: a.Target, Aliases: a.Aliases, DriverOpts: a.DriverAttachmentOpts}
}

func parseAttachmentConfig(a swarm.NetworkAttachmentConfig) *api.NetworkAttachmentConfig {
	return &api.NetworkAttachmentConfig{Target: a.Target, Aliases: a.Aliases, DriverAttachmentOpts: a.DriverOpts}
}

func restartPolicy(r *api.RestartPolicy) *swarm.RestartPolicy {
	if r == nil {
		return nil
	}
	return &swarm.RestartPolicy{
		Condition:   restartConditions[r.Condition],
		Delay:       optionalDuration(r.Delay),
		MaxAttempts: new(r.MaxAttempts),
		Window:      optionalDuration(r.Window),
	}
}

func (p *parser) restartPolicy(r *swarm.RestartPolicy) *api.RestartPolicy {
	if r == nil {
		return nil
	}
	return &api.RestartPolicy{
		Condition:   restartConditions.parse(p, "RestartCondition", cmp.Or(r.Condition, swarm.RestartPolicyConditionAny)),
		Delay:       parseOptionalDuration(r.Delay),
		MaxAttempts: valueOr(r.MaxAttempts, 0),
		Window:      parseOptionalDuration(r.Window),
	}
}

func placement(in *api.Placement) *swarm.Placement {
	if in == nil {
		return nil
	}
	return &swarm.Placement{
		Constraints: in.Constraints,
		Preferences: each(in.Preferences, func(v *api.PlacementPreference) swarm.PlacementPreference {
			return swarm.PlacementPreference{Spread: &swarm.SpreadOver{SpreadDescriptor: v.GetSpread().GetSpreadDescriptor()}}
		}),
		MaxReplicas: in.MaxReplicas,
		Platforms:   each(in.Platforms, platform),
	}
}

func (p *parser) placement(in *swarm.Placement) *api.Placement {
	if in == nil {
		return nil
	}
	return &api.Placement{
		Constraints: in.Constraints,
		Preferences: each(in.Preferences, func(v swarm.PlacementPreference) *api.PlacementPreference {
			spread := &api.SpreadOver{SpreadDescriptor: valueOr(v.Spread, swarm.SpreadOver{}).SpreadDescriptor}
			return &api.PlacementPreference{Preference: &api.PlacementPreference_Spread{Spread: spread}}
		}),
		MaxReplicas: in.MaxReplicas,
		Platforms: each(in.Platforms, func(v swarm.Platform) *api.Platform {
			return &api.Platform{Architecture: v.Architecture, Os: v.OS}
		}),
	}
}

func platform(p *api.Platform) swarm.Platform {
	return swarm.Platform{Architecture: p.GetArchitecture(), OS: p.GetOs()}
}
