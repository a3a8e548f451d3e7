package processors

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// slacks returns the different slacks that eight threads have after each has called f.
func slacks(t *testing.T, f func()) []int {
	t.Helper()
	all := make([]int, 8)
	var locked, done sync.WaitGroup
	locked.Add(len(all))
	for i := range all {
		done.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
			f()
			var err error
			if all[i], err = unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil {
				t.Error(err)
			}
		})
	}
	done.Wait()
	slices.Sort(all)
	return slices.Compact(all)
}

func TestTheSlackIsWidenedForAllThreadsOrNoneAndCanBeUndone(t *testing.T) {
	t.Parallel()
	before := slacks(t, func() {})
	want := func(when string, f func(), slack []int) {
		t.Helper()
		if got := slacks(t, f); !slices.Equal(got, slack) {
			t.Errorf("%s threads have %v, want %v", when, got, slack)
		}
	}
	SetWideSlack(true)
	if mayChangeOthers() {
		want("widened,", func() {}, []int{wideSlack})
	} else {
		want("without the right,", func() {}, before)
	}
	SetWideSlack(false)
	want("undone,", func() {}, before)
	want("inherited and reset,", func() {
		if err := unix.Prctl(unix.PR_SET_TIMERSLACK, wideSlack, 0, 0, 0); err != nil {
			t.Error(err)
		}
		ResetSlack()
	}, []int{usualSlack})
}

// mayChangeOthers reports whether this process may read, and so write, the slack of its parent, and
// has inherited the usual one.
func mayChangeOthers() bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/timerslack_ns", os.Getppid()))
	return err == nil && string(text) == fmt.Sprintln(usualSlack)
}
