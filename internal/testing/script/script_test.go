package script_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/internal/testing/script"
)

// Until must fail within its timeout and explain why, even if the program hangs.
func TestUntilFailures(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"until 50ms stdout yes -- echo no":       "has 0 matches",
		"until 50ms stdout yes -- sleep 5":       "killed",
		"until 50ms ! stdout -- echo no":         "usage: until",
		"until 50ms stdout -count=1 no -- false": "exit status 1",
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			expectFailure(t, line, want)
		})
	}
}

// Without the deadline, each of these scripts would run for an hour or forever.
func TestDeadlineEndsAScriptAndItsProcesses(t *testing.T) {
	t.Parallel()
	const (
		expire = "deadline 1ms\n"
		freeze = "exec sleep 3600 &\nsignal STOP sleep\n"
	)
	for name, test := range map[string]struct{ script, want string }{
		"a failure beside a stopped program": {freeze + "exec false", "unexpected command failure"},
		"a wait for a stopped program":       {freeze + expire + "wait", "passed its deadline"},
		"a program that stops itself":        {expire + "exec sh -c 'kill -STOP $$'", "passed its deadline"},
		"programs that are expected to fail": {expire + "! exec sleep 3600\n! exec sleep 3600", "passed its deadline"},
		"a long wait for output":             {expire + "until 1h stdout yes -- echo no", "at the deadline of the script"},
		"an orphan that holds the output":    {"exec sh -c 'sleep 3600 & echo >started' &\n" + awaitStart + expire + "wait", "passed its deadline"},
		"a child without the environment": {
			"exec sh -c 'env -i sh -c \"echo >started; sleep 3600\"; true' &\n" + awaitStart + expire + "wait", "passed its deadline",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectFailure(t, test.script, test.want)
		})
	}
}

const awaitStart = "until 1m stdout started -- ls\n"

// expectFailure runs a script, which must fail with a text.
func expectFailure(t *testing.T, text, want string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "one.txtar")
	if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := &result{T: t}
	t.Cleanup(func() { // after the cleanup of the script
		output := r.output.String()
		if !r.failed || !strings.Contains(output, want) {
			t.Errorf("failed = %v, output %q; want a failure containing %q", r.failed, output, want)
		}
		if strings.Contains(output, "passed its deadline") && !strings.Contains(want, "deadline") {
			t.Errorf("the script has ended only at its deadline: %q", output)
		}
	})
	defer func() { _ = recover() }() // result.FailNow panics
	testscript.RunT(r, testscript.Params{
		Files: []string{file},
		Setup: func(env *testscript.Env) error {
			script.Limit(env, time.Hour)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"until": script.Until, "signal": script.Signal, "deadline": script.Deadline,
		},
	})
}

// result is a testscript.T that records the script's outcome.
type result struct {
	*testing.T
	mu     sync.Mutex
	output strings.Builder
	failed bool
}

func (r *result) Run(_ string, f func(testscript.T)) { f(r) }
func (r *result) Log(args ...any)                    { r.record(fmt.Sprint(args...), false) }
func (r *result) Errorf(format string, args ...any)  { r.record(fmt.Sprintf(format, args...), true) }
func (r *result) Fatal(args ...any)                  { r.Log(args...); r.FailNow() }
func (r *result) Parallel()                          {}
func (r *result) Verbose() bool                      { return false }
func (r *result) FailNow()                           { r.record("", true); panic("the script failed") }

func (r *result) record(text string, fails bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.output.WriteString(text)
	r.failed = r.failed || fails
}
