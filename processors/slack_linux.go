package processors

import (
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// How many nanoseconds late Linux may wake a thread that sleeps: its timer slack, see prctl(2).
const (
	usualSlack = 50_000
	wideSlack  = 1_000_001 // which no operator would set, so that theirs is told from it
)

// SetWideSlack lets all threads of this process sleep a millisecond longer than they ask for, or, if
// wide is false, undoes that. It is meant for the one with which Go takes processors from goroutines in
// system calls: a call that is shorter then keeps its own.
//
// It does nothing without CAP_SYS_NICE, or where the operator has set another slack than the usual one.
func SetWideSlack(wide bool) {
	if wide {
		replaceSlack(usualSlack, wideSlack)
	} else {
		replaceSlack(wideSlack, usualSlack)
	}
}

// ResetSlack undoes for the calling thread what it has inherited of SetWideSlack, so that the programs
// that it starts do not. The goroutine must be locked to the thread.
func ResetSlack() { replaceSlackOf(strconv.Itoa(unix.Gettid()), wideSlack, usualSlack) }

func replaceSlack(from, to int) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	self := strconv.Itoa(unix.Gettid())
	for again := true; again; { // a thread that began meanwhile has the slack of the one that made it
		again = false
		threads, _ := os.ReadDir("/proc/self/task") // without it all stays as it is
		for _, thread := range threads {
			if thread.Name() != self && replaceSlackOf(thread.Name(), from, to) {
				again = true
			}
		}
		if again { // its own needs no capability, but could not be undone from another one
			replaceSlackOf(self, from, to)
		}
	}
}

// replaceSlackOf reports whether a thread had one slack and has the other now.
func replaceSlackOf(thread string, from, to int) bool {
	name := "/proc/" + thread + "/timerslack_ns"
	has := func(slack int) bool {
		text, err := os.ReadFile(name)
		return err == nil && strings.TrimSpace(string(text)) == strconv.Itoa(slack)
	}
	return has(from) && os.WriteFile(name, []byte(strconv.Itoa(to)), 0) == nil && has(to)
}
