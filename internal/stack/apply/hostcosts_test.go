package apply_test

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
)

func TestPlanNamesOnlyTheCostsThatApply(t *testing.T) {
	t.Parallel()
	bridge := state.HostSettings{Networks: []state.LocalNetwork{{Name: "proxy"}}}
	device := state.HostSettings{Privileged: true, Devices: []state.Device{{Source: "/dev/fuse", Target: "/dev/fuse", Permissions: "rwm"}}}
	for name, c := range map[string]struct {
		settings state.HostSettings
		machines int
		// userOf is the stack of a deploy user.
		userOf        string
		note, warning string
	}{
		"a bridge on one machine": {settings: bridge, machines: 1, userOf: "other"},
		"a bridge on two":         {settings: bridge, machines: 2, note: "it joins the local network proxy, so it runs only on n0"},
		"a deploy user": {
			settings: bridge, machines: 1, userOf: "app", warning: "it joins the local network proxy, so only an admin can change it, and not ci",
		},
		"a device": {settings: device, machines: 1, note: "it uses devices and privileged, so it gets a new address whenever it restarts"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, c.machines)
			f.Report("n0")
			f.EditRecord("n0", func(r *pair.Record) { r.Needs.Met = state.NeedSetOf(c.settings.Needs()) })
			user := &skep.User{Id: "u", Name: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{c.userOf}}}
			if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return collection.Users().Put(tx, user) }); err != nil {
				t.Fatal(err)
			}
			plan := f.MustPlan(withHostSettings("web", c.settings))
			stacktest.ExpectWarning(t, plan, c.note+c.warning)
			if neutral := strings.Join(plan.Changes[0].Neutral, "\n"); neutral != c.note {
				t.Errorf("got the notes %q, want %q", neutral, c.note)
			}
		})
	}
}
