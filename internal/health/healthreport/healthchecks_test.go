package healthreport_test

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// startWithRetries runs web as a project's service whose task t1 has raised retries.
func (w *world) startWithRetries() {
	w.startWeb("replicas=1")
	svc := proto.CloneOf(w.web())
	svc.Spec.Annotations.Labels = map[string]string{state.ComposeLabel: "true"}
	w.Do(w.t, func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get("t1")
		t = model.Shallow(t)
		state.SetCheckRetries(t, 61)
		return errors.Join(tx.Update(svc), tx.Update(t))
	})
}
