package script_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
			file := filepath.Join(t.TempDir(), "one.txtar")
			if err := os.WriteFile(file, []byte(line+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			r := &result{T: t}
			func() {
				defer func() { _ = recover() }() // result.FailNow panics
				testscript.RunT(r, testscript.Params{
					Files: []string{file},
					Cmds:  map[string]func(*testscript.TestScript, bool, []string){"until": script.Until},
				})
			}()
			if !r.failed || !strings.Contains(r.output.String(), want) {
				t.Errorf("failed = %v, output %q; want a failure containing %q", r.failed, r.output.String(), want)
			}
		})
	}
}

// result is a testscript.T that records the script's outcome.
type result struct {
	*testing.T
	output strings.Builder
	failed bool
}

func (r *result) Run(_ string, f func(testscript.T)) { f(r) }
func (r *result) Log(args ...any)                    { fmt.Fprint(&r.output, args...) }
func (r *result) Fatal(args ...any)                  { r.Log(args...); r.FailNow() }
func (r *result) Parallel()                          {}
func (r *result) Verbose() bool                      { return false }
func (r *result) FailNow()                           { r.failed = true; panic("the script failed") }
