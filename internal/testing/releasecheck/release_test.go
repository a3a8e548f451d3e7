package releasecheck

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

const root = "../../.."

// stubMakefile logs each target, and runs the script of its name if a test has written one.
const stubMakefile = `build:
a b c d:
	@echo $@ >>../ran
	@if [ -e ../$@.sh ]; then . ../$@.sh; fi
`

const stubPlan = "# a comment\n\nnormal a b\nidle c\n\nnormal d\n"

// checkout is a directory with the repository "repo", and beside it the files that must not change its hash.
type checkout struct {
	t   *testing.T
	dir string
}

func newCheckout(t *testing.T) checkout {
	t.Helper()
	for _, program := range []string{"bash", "git", "make"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	c := checkout{t, t.TempDir()}
	c.write("repo/.ci/release", read(t, root, ".ci/release"))
	c.write("repo/.ci/release-plan", stubPlan)
	c.write("repo/Makefile", stubMakefile)
	c.program("repo/.ci/install", "true")
	c.program("bin/go", "true")
	c.program("bin/dockerd", "echo 20")
	c.program("bin/renice", "echo $2 >../priority") // on a busy machine, the real one would starve the test
	c.shell("cd repo && git init -q && git add --all")
	return c
}

// program lets a shell write a script. A file that this process has open for writing while another test forks
// cannot be executed.
func (c checkout) program(name, script string) {
	c.t.Helper()
	c.shell(fmt.Sprintf("mkdir -p %s && echo '#!/bin/sh\n%s' >%s && chmod +x %[3]s", filepath.Dir(name), script, name))
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func (c checkout) write(name, content string) {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c checkout) command(script string) *exec.Cmd {
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir = c.dir
	cmd.Env = []string{"PATH=" + c.dir + "/bin:" + os.Getenv("PATH"), "HOME=" + c.dir, "SKEP_CACHE=" + filepath.Join(c.dir, "cache")}
	return cmd
}

func (c checkout) shell(script string) {
	c.t.Helper()
	if out, err := c.command(script).CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// run is a started .ci/release.
type run struct {
	checkout
	cmd    *exec.Cmd
	output *bytes.Buffer
}

func (c checkout) start(variables ...string) run {
	c.t.Helper()
	c.write("ran", "")
	r := run{c, c.command("exec bash repo/.ci/release"), &bytes.Buffer{}}
	r.cmd.Env = append(r.cmd.Env, variables...)
	r.cmd.Stdout, r.cmd.Stderr = r.output, r.output
	if err := r.cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	return r
}

// expect waits for the end, and checks the exit status, the targets that ran, and patterns for lines of the summary.
func (r run) expect(status int, ran string, lines ...string) {
	r.t.Helper()
	_ = r.cmd.Wait() // the status is checked below
	gotRan := strings.Join(slices.Sorted(strings.FieldsSeq(read(r.t, r.dir, "ran"))), " ")
	if got := r.cmd.ProcessState.ExitCode(); got != status || gotRan != ran {
		r.t.Fatalf("ran %q and exited with %d, want %q and %d:\n%s", gotRan, got, ran, status, r.output)
	}
	_, summary, _ := strings.Cut(r.output.String(), "== summary")
	for _, line := range lines {
		if !regexp.MustCompile("(?m)^" + line).MatchString(summary) {
			r.t.Errorf("the summary lacks %q:\n%s", line, r.output)
		}
	}
}

func TestGoesOnAfterAFailureAndResumes(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.write("a.sh", "exit 1")
	c.write("c.sh", "echo result: 7 seeds")
	c.start().expect(1, "a b c d", "a +FAILED", `b +passed in \d+ s$`, " +7 seeds", "1 of 4 targets have not passed")
	c.start().expect(1, "a", "a +FAILED", "b +passed .* earlier run")
	c.write("a.sh", "true")
	c.start().expect(0, "a", " +7 seeds", "All 4 targets have passed")
	c.start().expect(0, "", "All 4 targets have passed")
}

func TestPassHoldsForOneTreeAndOneEngine(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.start().expect(0, "a b c d")
	c.write("repo/untracked", "new")
	c.start().expect(0, "a b c d")
	c.write("repo/Makefile", stubMakefile+"# edited\n")
	c.start().expect(0, "a b c d")
	c.shell("cd repo && git add --all && git -c user.name=test -c user.email=test@localhost commit -qm files")
	c.start().expect(0, "")

	engine := "SKEP_ENGINE=" + c.dir
	c.program("dockerd", "echo 28")
	c.start(engine).expect(0, "a b c d")
	c.program("dockerd", "echo 29")
	c.start(engine).expect(0, "a b c d")
	c.start().expect(0, "")
}

func TestChangeDuringTheRunOutdatesIt(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.write("d.sh", "echo >generated")
	c.start().expect(1, "a b c d", "a +OUTDATED", "d +OUTDATED", "4 of 4 targets")
	c.write("d.sh", "true")
	c.shell("rm repo/generated")
	c.start().expect(0, "d")
}

func TestVariablesCannotShortenATarget(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.write("a.sh", `[ -z "$CHAOS_ROUNDS" ]`)
	c.start("CHAOS_ROUNDS=1", "MAKEFLAGS=n").expect(0, "a b c d")
}

func TestLanesOverlapAndStagesDoNot(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.shell("mkfifo meeting")
	c.write("b.sh", "echo >../meeting")
	c.write("c.sh", `cat ../meeting && grep -x 19 ../priority && echo >../done`)
	c.write("d.sh", "[ -e ../done ]")
	c.start().expect(0, "a b c d")
}

func TestInterruptionEndsAStoppedTargetAndKeepsThePasses(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.shell("mkfifo alive")
	c.write("d.sh", "exec 3>../alive; sleep 3600 & kill -STOP $!; echo >&3; wait")
	r := c.start()
	alive, err := os.Open(filepath.Join(c.dir, "alive"))
	if err != nil {
		t.Fatal(err)
	}
	defer alive.Close()
	if _, err := alive.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if err := r.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	r.expect(130, "a b c d", "a +passed", "d +INTERRUPTED")
	if _, err := io.ReadAll(alive); err != nil { // it returns once the stopped process has exited
		t.Fatal(err)
	}
	c.write("d.sh", "true")
	c.start().expect(0, "d")
}
