package encryption

import (
	"slices"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
)

func TestToWhomAMachineSendsCleartext(t *testing.T) {
	t.Parallel()
	addC := func(w *world) { w.reports["c"] = &skep.WireGuardReport{Self: peerNamed("c")} }
	addEngine := func(w *world) { w.others = []*api.Node{w.engine("c", "")} }
	const anybody, nobody, onlyC = "anybody", "nobody", "c"
	for name, c := range map[string]struct {
		prepare func(*world)
		want    string
	}{
		"every pair is sealed":         {func(*world) {}, nobody},
		"a machine joins":              {func(w *world) { w.addJoining("c") }, nobody},
		"its engine is not paired yet": {func(w *world) { w.addJoining("c"); addEngine(w) }, nobody},
		"a has missed a join, and the leader has not heard the new machine": {func(w *world) {
			addC(w)
			w.setStage("c", "a", Sealed)
			w.unheard["cd"] = true
		}, nobody},
		"the only peer reports the key of a": {func(w *world) {
			w.reports["b"].Self.PublicKey, w.laterKeys = peerNamed("a").PublicKey, []string{"b"}
		}, nobody},
		"a manager is added again while its earlier node is listed": {func(w *world) {
			w.down["b"], w.down["bd"] = true, true
			w.addJoining("b2")
		}, nobody},
		"a manager is restored at a new address": {func(w *world) {
			w.reports["b"] = &skep.WireGuardReport{Self: peerNamed("c"), Joining: true}
		}, nobody},

		"a pair waits for its probes":    {addC, onlyC},
		"and the leader is new":          {func(w *world) { addC(w); w.unheard["cd"] = true }, onlyC},
		"a swarmd takes no part":         {func(w *world) { w.reports["c"] = &skep.WireGuardReport{Unavailable: "x"} }, onlyC},
		"a swarmd of release 0.12.0":     {func(w *world) { w.reports["c"] = nil }, onlyC},
		"an engine without swarmd joins": {addEngine, onlyC},
		"a manager of no engine has not reported": {func(w *world) {
			addEngine(w)
			seed := w.node("m", pair.Record{}, &api.PluginDescription{})
			seed.Role = api.NodeRole_MANAGER
			w.others = append(w.others, seed)
		}, onlyC},
		"a pair uses a VPN": {func(w *world) {
			addC(w)
			w.reports["a"].PathEncrypted, w.reports["c"].PathEncrypted = true, true
		}, onlyC},

		"encryption is turned off":            {func(w *world) { w.setting = state.EncryptionOff }, anybody},
		"no pair is sealed yet":               {func(w *world) { w.reports["a"].Peers, w.reports["b"].Peers = nil, nil }, anybody},
		"a single machine":                    {func(w *world) { delete(w.reports, "b") }, anybody},
		"an engine from before the upgrade":   {func(w *world) { addEngine(w); w.upgrading = true }, anybody},
		"an engine that no firewall confines": {func(w *world) { addEngine(w); w.noFirewall = true }, anybody},
	} {
		w := newWorld(t, state.EncryptionAuto, "a", "b")
		w.seal()
		c.prepare(w)
		plan := w.plan("a")
		var plain []string
		if c.want == onlyC {
			plain = []string{peerNamed("c").Addr}
		}
		if plan.GetRestrictsCleartext() != (c.want != anybody) || !slices.Equal(plan.GetPlain(), plain) {
			t.Errorf("%s: want cleartext to %s, but got the plan %v", name, c.want, plan)
		}
	}
}

// The other machine was down meanwhile, so the leader has only its earlier report.
func TestReturningManagerIsSealedFromTheStart(t *testing.T) {
	t.Parallel()
	for name, manager := range map[string]string{"added again": "b2", "restored at a new address": "c"} {
		w := newWorld(t, state.EncryptionAuto, "a", "b")
		w.seal()
		w.down["b"], w.down["bd"], w.unheard["ad"] = true, true, true
		w.addJoining(manager)
		w.sync(manager)
		w.reports[manager].Joining, w.unheard["ad"] = false, false
		w.sync("a")
		if there, back := w.stage(manager, "a"), w.stage("a", manager); there != Sealed || back != Sealed {
			t.Errorf("%s: got the stages %v and %v", name, there, back)
		}
	}
}
