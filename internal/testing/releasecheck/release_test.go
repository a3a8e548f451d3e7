package releasecheck

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestGoesOnAfterAFailureAndResumes(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	commit := c.commit()
	c.write("a.sh", "exit 1")
	c.write("c.sh", "echo result: 7 seeds")
	c.start("release").expect(1, "a b c d", "a +FAILED", `b +passed in \d+ s at `+commit+"$", " +7 seeds",
		"1 of 4 targets have not passed", " +make check-release TARGETS='a'$")
	c.start("release").expect(1, "a", "a +FAILED", "b +passed")
	c.write("a.sh", "true")
	c.start("release").expect(0, "a", " +7 seeds", "All 4 targets have passed")
	c.start("release").expect(0, "", "All 4 targets have passed: 4 at this commit")
}

func TestNamedTargetsRepeatAfterAFix(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	first := c.commit()
	c.write("a.sh", "exit 1")
	c.start("release a b").expect(1, "a b", "c +NOT RUN")
	c.start("release").expect(1, "a c d")

	c.write("a.sh", "true")
	fix := c.commit()
	c.start("release b").expect(1, "b", "a +FAILED at "+first)
	c.start("release a").expect(0, "a", "a +passed .* at "+fix+"$", "c +passed .* at "+first+`, an earlier commit \(1 since\)`,
		"All 4 targets have passed: 2 at this commit, and 2 at an earlier one")

	// A failure cancels the earlier pass.
	c.write("c.sh", "exit 1")
	c.start("release c").expect(1, "c", "c +FAILED at "+fix)
	c.start("release a").expect(1, "a", "c +FAILED")
	c.start("release a x").expect(2, "", ".* has no target 'x'; choose from: a b c d")
}

func TestPassHoldsForOneHistoryAndOneEngine(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.start("release").expect(0, "a b c d")
	c.write("repo/untracked", "new")
	c.start("release").expect(2, "", "the checkout has uncommitted changes")
	c.commit()
	c.start("release").expect(0, "a b c d")

	engine := "SKEP_ENGINE=" + c.dir
	c.start("release", engine).expect(2, "", "SKEP_ENGINE must name")
	c.program("dockerd", "echo 28")
	c.start("release", engine).expect(0, "a b c d")
	c.program("dockerd", "echo 29")
	c.start("release a", engine).expect(1, "a", "b +NOT RUN", " +make check-release TARGETS='b c d' SKEP_ENGINE='/")
	c.start("release").expect(0, "")

	c.shell("git -C repo checkout -q HEAD~")
	c.start("release a").expect(1, "a", "b +NOT RUN")
}

func TestChangeDuringATargetOutdatesIt(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.write("d.sh", "echo >generated")
	c.start("release").expect(1, "a b c d", "a +passed", "d +OUTDATED", "1 of 4 targets")
	c.write("d.sh", "true")
	c.shell("rm repo/generated")
	c.start("release").expect(0, "d")
}

// testhost.Lacks fails a test if CI is set, and TestSkipsNameTheirTarget allows no other skip for a missing tool.
func TestMissingToolIsNoPass(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.write("a.sh", `[ -z "$CI" ]`)
	c.start("release a").expect(1, "a", "a +FAILED")
}

func TestVariablesCannotShortenATarget(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.write("a.sh", `[ -z "$CHAOS_ROUNDS" ] && ! echo "$GOFLAGS" | grep run`)
	c.start("release", "CHAOS_ROUNDS=1", "MAKEFLAGS=n", "GOFLAGS=-run=Nothing").expect(0, "a b c d")
}

func TestLanesOverlapAndStagesDoNot(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.shell("mkfifo meeting")
	c.write("b.sh", "echo >../meeting")
	c.write("c.sh", `cat ../meeting && grep -x 19 ../priority && echo >../done`)
	c.write("d.sh", "[ -e ../done ]")
	c.start("release").expect(0, "a b c d")
}

func TestInterruptionEndsAStoppedTargetAndKeepsThePasses(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.shell("mkfifo alive")
	c.write("d.sh", "exec 3>../alive; sleep 3600 & kill -STOP $!; echo >&3; wait")
	r := c.start("release")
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
	c.start("release").expect(0, "d")
}
