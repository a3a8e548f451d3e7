package healthreport_test

import (
	"testing"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// startWithFiles runs web, whose task has the given record.
func (w *world) startWithFiles(files state.KeptFiles) {
	w.startWeb("replicas=1")
	w.setFiles("t1", files)
}

func (w *world) setFiles(task string, files state.KeptFiles) {
	w.Do(w.t, func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(task)
		t = model.Shallow(t)
		state.SetKeptFiles(t, files)
		return tx.Update(t)
	})
}

func TestFilesThatAreGoneDoNotHideThoseThatCanBeSaved(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.run("service web replicas=2; task t1 RUNNING; task t2 RUNNING")
	w.setFiles("t1", state.KeptFiles{State: state.FilesGone})
	w.setFiles("t2", state.KeptFiles{State: state.FilesLeftBehind, Reason: "swarmd did not answer"})
	problems := w.report().Problems
	if len(problems) != 1 || problems[0].Severity != skep.Problem_WARNING || problems[0].Why != "swarmd did not answer" {
		t.Errorf("got %v, want one warning about the second task", problems)
	}
}

func TestFilesThatAreGoneAreOnlyANote(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startWithFiles(state.KeptFiles{State: state.FilesGone})
	if r := w.report(); len(r.Problems) != 1 || r.Headline != "No problems found." {
		t.Errorf("got %q with %v, want one note that is not the headline", r.Headline, r.Problems)
	}
}
