package drainsilence_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/internal/machine/drainsilence"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

func TestSilenceFollowsTheDrain(t *testing.T) {
	t.Parallel()
	c := looptest.New(drainsilence.Loop())
	step := func(line string) {
		c.Draw(t, line)
		c.Settle(t)
	}
	expectAfter := func(d time.Duration, want bool) {
		t.Helper()
		c.Wait(d)
		s := c.Store.Read()
		if n, _ := s.Nodes.Get("a"); drainsilence.Covers(s, n, c.Now()) != want {
			t.Fatalf("the node is silenced: %t, want %t", !want, want)
		}
	}
	set := func(length time.Duration) (err error) {
		c.Do(t, func(tx *store.Tx) error {
			n, _ := tx.Nodes.Get("a")
			_, err = drainsilence.Set(tx, n, durationpb.New(length))
			return nil
		})
		return err
	}

	// An older leader drained the node long ago, and stored nothing.
	c.Draw(t, "node a availability=drain")
	expectAfter(100*time.Hour, true)
	c.Lead()
	c.Settle(t)
	expectAfter(59*time.Minute, true)
	c.Lead()
	step("node a state=down")
	expectAfter(time.Minute, false)

	for _, length := range []time.Duration{-time.Second, 9000 * time.Hour} {
		if err := set(length); model.KindOf(err) != model.Invalid {
			t.Errorf("a silence of %v: got %v", length, err)
		}
	}
	if err := set(8 * time.Hour); err != nil {
		t.Fatal(err)
	}
	c.Settle(t)
	expectAfter(7*time.Hour, true)
	step("node a availability=active")
	expectAfter(0, false)
	step("node a availability=drain")
	expectAfter(59*time.Minute, true)
	if err := set(0); err != nil {
		t.Fatal(err)
	}
	expectAfter(time.Second, false)

	c.Draw(t, "remove node a") // under an older leader
	c.Lead()
	c.Settle(t)
	for r := range c.Store.Read().ResourcesOf(state.DrainSilenceKind) {
		t.Errorf("%s outlasts its node", r.Id)
	}
}
