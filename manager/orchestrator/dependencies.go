package orchestrator

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/internal/engine/enginesafe"
	"skep/model"
)

// canRecreate reports whether the secrets, configs and networks of t still exist, so that its spec can run again.
func (p *planner) canRecreate(t *api.Task) bool {
	return p.missingDependency(t.GetSpec()) == "" && !p.missesNetwork(t)
}

// missingDependency names a removed secret or config that spec refers to, or returns "".
func (p *planner) missingDependency(spec *api.TaskSpec) string {
	for r := range model.SecretsOf(spec) {
		if _, ok := p.s.Secrets.Get(r.ID); !ok {
			return "secret " + cmp.Or(r.Name, r.ID)
		}
	}
	for r := range model.ConfigsOf(spec) {
		if _, ok := p.s.Configs.Get(r.ID); !ok {
			return "config " + cmp.Or(r.Name, r.ID)
		}
	}
	return ""
}

// missesNetwork reports whether a network of t was removed.
func (p *planner) missesNetwork(t *api.Task) bool {
	return slices.ContainsFunc(t.GetNetworks(), func(a *api.NetworkAttachment) bool {
		_, exists := p.s.Networks.Get(a.GetNetwork().GetId())
		return !exists
	})
}

// networkProblem returns why no engine can use one of the networks of spec, or "".
func (p *planner) networkProblem(spec *api.ServiceSpec) string {
	for _, config := range spec.GetTask().GetNetworks() {
		n, ok := p.s.Networks.Get(config.GetTarget())
		if !ok {
			n, ok = p.s.Networks.Named(config.GetTarget())
		}
		if ok && enginesafe.NetworkProblem(n) != "" {
			return enginesafe.NetworkProblem(n)
		}
	}
	return ""
}
