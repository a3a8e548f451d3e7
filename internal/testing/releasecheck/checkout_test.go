package releasecheck

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/internal/testing/testhost"
)

const root = "../../.."

// stubMakefile logs each target, and runs the script of its name if a test has written one.
const stubMakefile = `build first-release latest-release:
a b c d:
	@echo $@ >>../ran
	@if [ -e ../$@.sh ]; then . ../$@.sh; fi
`

const stubPlan = "# a comment\n\nnormal a b\nidle c\n\nnormal d\n"

// checkout is a directory with the repository "repo", and beside it the files that must not be part of it.
type checkout struct {
	t   *testing.T
	dir string
}

func needPrograms(t *testing.T) {
	t.Helper()
	for _, program := range []string{"bash", "git", "make", "flock", "setpriv"} {
		if _, err := exec.LookPath(program); err != nil {
			testhost.Lacks(t, program)
		}
	}
}

func newCheckout(t *testing.T) checkout {
	t.Helper()
	needPrograms(t)
	c := checkout{t, t.TempDir()}
	for _, script := range []string{".ci/common", ".ci/lock", ".ci/records", ".ci/release", ".ci/soak"} {
		c.write("repo/"+script, read(t, root, script))
	}
	c.write("repo/.ci/soak-plan", "# a comment\n\nnormal a b c\nidle d\n")
	c.write("repo/.ci/release-plan", stubPlan)
	c.write("repo/Makefile", stubMakefile)
	c.program("repo/.ci/install", "true")
	c.program("bin/dockerd", "echo 20")
	c.program("bin/renice", "echo $2 >../priority") // on a busy machine, the real one would starve the test
	c.shell("cd repo && git init -q")
	c.commit()
	return c
}

// commit commits all files, and returns the commit as a summary shows it.
func (c checkout) commit() string {
	c.t.Helper()
	c.shell("cd repo && git add --all && git -c user.name=test -c user.email=test@localhost commit --allow-empty -qm files")
	c.shell("git -C repo rev-parse HEAD >head")
	return read(c.t, c.dir, "head")[:8]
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
	cmd.Env = []string{"PATH=" + c.dir + "/bin:" + os.Getenv("PATH"), "HOME=" + c.dir, "TMPDIR=" + c.dir, "SKEP_CACHE=" + filepath.Join(c.dir, "cache")}
	cmd.Env = append(cmd.Env, "SKEP_LOCK="+filepath.Join(c.dir, "lock")) // a release check may hold the machine's lock
	return cmd
}

func (c checkout) shell(script string) {
	c.t.Helper()
	if out, err := c.command(script).CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// run is a started script.
type run struct {
	checkout
	cmd    *exec.Cmd
	output *bytes.Buffer
}

func (c checkout) start(command string, variables ...string) run {
	c.t.Helper()
	return c.startShell("exec bash repo/.ci/"+command, variables...)
}

func (c checkout) startShell(script string, variables ...string) run {
	c.t.Helper()
	c.write("ran", "")
	r := run{c, c.command(script), &bytes.Buffer{}}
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
	summary := r.output.String() // a refusal has none
	if _, after, found := strings.Cut(summary, "== summary"); found {
		summary = after
	}
	for _, line := range lines {
		if !regexp.MustCompile("(?m)^" + line).MatchString(summary) {
			r.t.Errorf("the summary lacks %q:\n%s", line, r.output)
		}
	}
}
