package guard

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/store"
)

func TestDeployUserCannotRaiseAWeight(t *testing.T) {
	t.Parallel()
	service := func(stack, name, copyOf string, limits state.Limits) *api.Service {
		spec := Service(t, stack, name, "")
		if copyOf != "" {
			spec.Annotations.Labels[state.OneOffLabel] = copyOf
		}
		state.SetLimits(spec.Task.GetContainer(), limits)
		return &api.Service{Id: name, Spec: spec}
	}
	web := func(limits state.Limits) *api.Service { return service("shop", "shop_web", "", limits) }
	high := state.Limits{CPUShares: 2048}
	lowered := web(state.Limits{})
	lowered.PreviousSpec = web(high).Spec
	others := []store.Object{service("shop", "shop_api", "", high), service("bank", "bank_web", "", high)}
	caller := &rights.Caller{Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop"}}}
	for name, c := range map[string]struct {
		old, next *api.Service
		allowed   bool
	}{
		"the defaults":           {next: web(state.Limits{CPUShares: 1024, CPUSet: "0", BlockIO: state.BlockIO{Weight: 100}}), allowed: true},
		"more CPU":               {next: web(state.Limits{CPUShares: 1025})},
		"more of all disks":      {next: web(state.Limits{BlockIO: state.BlockIO{Weight: 101}})},
		"more of one disk":       {next: web(state.Limits{BlockIO: state.BlockIO{DeviceWeights: []state.DeviceWeight{{Path: "/dev/sda", Weight: 101}}}})},
		"an admin's weight":      {old: web(high), next: web(state.Limits{CPUShares: 2048, CPUSet: "0"}), allowed: true},
		"more than an admin's":   {old: web(high), next: web(state.Limits{CPUShares: 2049})},
		"an undo":                {old: lowered, next: web(high), allowed: true},
		"a run":                  {next: service("shop", "shop_run", "shop_api", high), allowed: true},
		"a run of another stack": {next: service("shop", "shop_run", "bank_web", high)},
		"a run of itself":        {next: service("shop", "shop_run", "shop_run", high)},
	} {
		change := store.Change{Kind: store.KindService, New: c.next}
		if c.old != nil {
			change.Old = c.old
		}
		err := checkChange(caller, swarm(t, append([]store.Object{c.next}, others...)...).Read(), change)
		if (err == nil) != c.allowed {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
