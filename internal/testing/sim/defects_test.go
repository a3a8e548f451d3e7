package sim

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// misread returns the defect of loops that see a spec as edit leaves its update rules and labels.
func misread(edit func(update *api.UpdateConfig, labels map[string]string)) defect {
	return func(tx *store.Tx, svc *api.Service) error {
		svc = model.Shallow(svc)
		svc.Spec = proto.CloneOf(svc.Spec)
		edit(svc.Spec.Update, svc.Spec.Annotations.Labels)
		return tx.Update(svc)
	}
}

// beforeAnyUpdate limits a defect to the first spec of each service, so that no update shows it.
func beforeAnyUpdate(d defect) defect {
	return func(tx *store.Tx, svc *api.Service) error {
		if svc.PreviousSpec != nil {
			return nil
		}
		return d(tx, svc)
	}
}

// stampTasks is the defect of an orchestrator that gives tasks the current version without replacing them.
// model.Outdated then finds them up to date.
func stampTasks(tx *store.Tx, svc *api.Service) (err error) {
	for _, t := range slices.Collect(tx.TasksOf(svc.Id)) {
		t = model.Shallow(t)
		t.SpecVersion = svc.SpecVersion
		err = errors.Join(err, tx.Update(t))
	}
	return err
}

// TestChecksCatchDefects keeps the checks strict: each defect must fail one of the first calm seeds, by the check
// that is meant for it.
func TestChecksCatchDefects(t *testing.T) {
	t.Parallel()
	const calmSeeds, steps = 100, 500
	const firstSeed = 114 // any will do, but this one shows the rarest defect at once
	unlimited := misread(func(u *api.UpdateConfig, _ map[string]string) { u.Parallelism = 0 })
	for name, test := range map[string]struct {
		defect defect
		want   string
	}{
		"an update ignores parallelism": {unlimited, "is starting"},
		"a drain ignores parallelism":   {beforeAnyUpdate(unlimited), "a drain is moving"},
		"an update ignores its delay": {
			misread(func(u *api.UpdateConfig, _ map[string]string) { u.Delay = nil }), "did not wait for its delay",
		},
		"an update ignores start-first": {
			misread(func(u *api.UpdateConfig, _ map[string]string) { u.Order = api.UpdateConfig_STOP_FIRST }),
			"a start-first update stopped task",
		},
		"a drain ignores the minimum": {
			misread(func(_ *api.UpdateConfig, l map[string]string) { delete(l, state.MinAvailableLabel) }),
			"fewer than the minimum",
		},
		"a stop ignores its delay": {
			misread(func(_ *api.UpdateConfig, l map[string]string) { l[state.StopDelayLabel] = "0" }), "stop delay",
		},
		"an update only relabels its tasks": {stampTasks, "is reported as converged with"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var others []string
			for seed, tried := uint64(firstSeed), 0; tried < calmSeeds; seed++ {
				if !isCalm(seed) {
					continue
				}
				tried++
				if _, err := runWith(seed, steps, test.defect); err != nil {
					found := errors.Unwrap(err).Error()
					if strings.Contains(found, test.want) {
						t.Logf("calm seed %d of %d: %s", tried, calmSeeds, found)
						return
					}
					others = append(others, found)
				}
			}
			t.Errorf("no check reported %q; the other failures were %q", test.want, others)
		})
	}
}
