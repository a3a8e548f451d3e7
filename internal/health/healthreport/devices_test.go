package healthreport_test

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// startWithStick runs web with a device.
func (w *world) startWithStick() {
	w.startWeb("replicas=1")
	w.missing("")
	svc := proto.CloneOf(w.web())
	stick := state.Device{Source: "/dev/stick", Target: "/dev/stick", Permissions: "rwm"}
	state.SetHostSettings(svc.Spec.Task.GetContainer(), state.HostSettings{Devices: []state.Device{stick}})
	w.Do(w.t, func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get("t1")
		t = proto.CloneOf(t)
		t.Spec = svc.Spec.Task
		state.SetHostApplied(t)
		return errors.Join(tx.Update(svc), tx.Update(t))
	})
}

// missing records what the node of web has had, and lacks now.
func (w *world) missing(needs state.NeedSet) {
	w.editNode("a", func(n *api.Node) {
		record := pair.RecordOf(n)
		record.Needs = pair.Needs{Met: state.NeedSetOf([]state.Need{state.NeedSwarmd, "device /dev/stick"}), Missing: needs}
		n.Spec = pair.WithRecord(n, record).Spec
	})
}
