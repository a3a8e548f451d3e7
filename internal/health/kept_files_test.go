package health_test

import (
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// startWithFiles runs web, whose task has the given record.
func (w *world) startWithFiles(files state.KeptFiles) {
	w.startWeb("replicas=1")
	w.Do(w.t, func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get("t1")
		t = model.Shallow(t)
		state.SetKeptFiles(t, files)
		return tx.Update(t)
	})
}
