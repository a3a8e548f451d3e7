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

// A program that hangs does not hold up a script for longer than it waits, and what is missing is said.
func TestAScriptThatWaitsInVainFails(t *testing.T) {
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
				defer func() { _ = recover() }() // FailNow ends the script by that
				testscript.RunT(r, testscript.Params{
					Files: []string{file},
					Cmds:  map[string]func(*testscript.TestScript, bool, []string){"until": script.Until},
				})
			}()
			if !r.failed || !strings.Contains(r.said.String(), want) {
				t.Errorf("failed %v and said %q, want that it fails with %q", r.failed, r.said.String(), want)
			}
		})
	}
}

// result takes how a script ends. It implements testscript.T.
type result struct {
	*testing.T
	said   strings.Builder
	failed bool
}

func (r *result) Run(_ string, f func(testscript.T)) { f(r) }
func (r *result) Log(args ...any)                    { fmt.Fprint(&r.said, args...) }
func (r *result) Fatal(args ...any)                  { r.Log(args...); r.FailNow() }
func (r *result) Parallel()                          {}
func (r *result) Verbose() bool                      { return false }
func (r *result) FailNow()                           { r.failed = true; panic("the script failed") }
