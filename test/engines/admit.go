package engines

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"
)

// passedVariable names a file with one line for each test that has passed. .ci/records decides how long those count.
const passedVariable = "SKEP_PASSED"

// Admit waits until the shared budget has room for a test's engines, and keeps that room until the test ends.
// If SKEP_PASSED is set, it skips a test that has already passed, and records a new pass.
//
// A test calls it once, before it starts anything. Afterwards neither the test nor its subtests may call Parallel or
// Admit: they could wait for a test that is waiting for these engines.
func Admit(t testing.TB, engines int) {
	t.Helper()
	if file := os.Getenv(passedVariable); file != "" {
		runUnlessPassed(t, file)
	}
	t.Logf("waiting for %d of the %d engines that all tests share", engines, sharedBudget().slots)
	began := time.Now()
	held, err := sharedBudget().reserve(engines)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(held.release)
	t.Logf("admitted after %v", time.Since(began).Round(time.Second))
}

func runUnlessPassed(t testing.TB, file string) {
	t.Helper()
	passed, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if slices.Contains(strings.Fields(string(passed)), t.Name()) {
		t.Skip("it has already passed at this commit")
	}
	// This runs after the cleanups that stop the engines, which can still fail the test.
	t.Cleanup(func() {
		if t.Failed() || t.Skipped() || panicking() {
			return
		}
		if err := appendLine(file, t.Name()); err != nil {
			t.Error(err)
		}
	})
}

// panicking reports whether a panic is running the caller. Go marks such a test as failed only after its cleanups.
func panicking() bool { return bytes.Contains(debug.Stack(), []byte("\npanic(")) }

func appendLine(path, line string) error {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, line)
	return errors.Join(err, file.Close())
}
