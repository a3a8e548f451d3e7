package loop

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"skep/model"
	"skep/store"
)

const (
	// loopBytes limits one loop's share of a step, keeping the step well below the maximum log entry.
	loopBytes = 256 << 10
	// objectBytes is the largest object a loop may write. A larger one is skipped with an error, so that
	// it blocks nothing else. If an object grows past it within a step, the step is retried in pieces.
	objectBytes = 1400 << 10
	// maxErrors limits the errors reported per step.
	maxErrors = 5
)

// step tracks the writes and remaining budget of one runner transaction.
type step struct {
	r       *Runner
	tx      *store.Tx
	loop    string
	left    int // writes
	bytes   int
	writes  int // of all loops
	effects []Effect
	failed  int
	errs    []error // the first maxErrors failures
}

// begin resets the budget for the next loop.
func (st *step) begin(loop string) {
	st.loop, st.left, st.bytes = loop, st.r.budget, loopBytes
}

func (st *step) full() bool { return st.left <= 0 || st.bytes <= 0 }

func (st *step) create(o store.Object) {
	if size, ok := st.fits("create", o); ok {
		st.done("create", o, size, st.tx.Create(o))
	}
}

func (st *step) update(o store.Object) {
	// An object written earlier in this step is already counted, and rarely grows much.
	if st.tx.Wrote(o) && !st.r.budgetReduced() {
		st.done("update", o, 0, st.tx.Update(o))
		return
	}
	if size, ok := st.fits("update", o); ok {
		st.done("update", o, size, st.tx.Update(o))
	}
}

func (st *step) remove(o store.Object) {
	st.done("delete", o, len(o.GetId())+16, st.tx.Delete(o))
}

// fits returns the encoded size of o. It records a failure if o is too large.
func (st *step) fits(verb string, o store.Object) (size int, ok bool) {
	size = proto.Size(o)
	if size > objectBytes {
		st.fail(verb, o, model.Errorf(model.Exhausted, "%d bytes exceed the maximum log entry size", size))
		return size, false
	}
	return size, true
}

// fail records a skipped write. It is charged to the budget, so that a retrying plan terminates.
func (st *step) fail(verb string, o store.Object, err error) {
	st.left--
	if st.failed++; st.failed <= maxErrors {
		st.errs = append(st.errs, fmt.Errorf("%s: %s %s %s: %w", st.loop, verb, store.KindOf(o), o.GetId(), err))
	}
}

// done charges a write to the budget and applies it to the views and dirty keys of all loops.
func (st *step) done(verb string, o store.Object, size int, err error) {
	if err != nil {
		st.fail(verb, o, err)
		return
	}
	for _, c := range st.tx.Writes() {
		st.left--
		st.writes++
		st.bytes -= size
		if st.r.check != nil {
			if err := st.r.check(st.loop, c); err != nil {
				st.fail(verb, o, err)
			}
		}
		st.r.apply(c)
	}
}

// err returns a skippedError if any write was skipped.
func (st *step) err() error {
	if st.failed == 0 {
		return nil
	}
	return skippedError{fmt.Errorf("skipped %d writes: %w", st.failed, errors.Join(st.errs...))}
}

// skippedError reports a step that was proposed without some of its writes.
type skippedError struct{ error }

func (e skippedError) Unwrap() error { return e.error }
