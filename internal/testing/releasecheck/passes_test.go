package releasecheck

import (
	"regexp"
	"syscall"
	"testing"
)

// engineTests is a target with the tests x and y, which use SKEP_PASSED as test/engines does. y fails if the file
// "broken" exists.
const engineTests = `for test in x y; do
	if grep -qx $test "$SKEP_PASSED"; then continue; fi
	echo $test >>../ran
	if [ $test = y ] && [ -e ../broken ]; then exit 1; fi
	echo $test >>"$SKEP_PASSED"
done
`

func newCheckoutWithBrokenTest(t *testing.T) checkout {
	t.Helper()
	c := newCheckout(t)
	c.write("d.sh", engineTests)
	c.write("broken", "")
	return c
}

func TestRepeatRunsOnlyTheTestsThatHaveNotPassed(t *testing.T) {
	t.Parallel()
	c := newCheckoutWithBrokenTest(t)
	c.start("release").expect(1, "a b c d x y")
	c.start("release d").expect(1, "d y", "d +FAILED")
	c.shell("rm broken")
	c.start("release").expect(0, "d y", "d +passed")

	// Naming a target that has passed repeats all of it, and a failure cancels the earlier pass of that test.
	c.write("broken", "")
	c.start("release d").expect(1, "d x y")
	c.start("release").expect(1, "d y")
}

func TestPassOfATestHoldsForOneCommitAndOneEngine(t *testing.T) {
	t.Parallel()
	c := newCheckoutWithBrokenTest(t)
	c.start("release d").expect(1, "d x y")
	c.program("dockerd", "echo 29")
	c.start("release d", "SKEP_ENGINE="+c.dir).expect(1, "d x y")
	c.commit()
	c.start("release d").expect(1, "d x y")
}

func TestChangedCheckoutRecordsNoTest(t *testing.T) {
	t.Parallel()
	c := newCheckoutWithBrokenTest(t)
	c.write("d.sh", "echo >generated\n"+engineTests)
	c.start("release d").expect(1, "d x y")
	c.shell("rm repo/generated")
	c.write("d.sh", engineTests)
	c.start("release d").expect(1, "d x y")

	// A target would build the changed files, even if the change were gone at its end.
	c.write("a.sh", "echo >generated")
	c.start("release a b").expect(1, "a", "a +OUTDATED", "b +OUTDATED")
}

func TestInterruptionKeepsThePassesOfTests(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.shell("mkfifo reached")
	c.write("d.sh", `echo x >>"$SKEP_PASSED"; echo >../reached; sleep 3600`)
	r := c.start("release")
	read(t, c.dir, "reached")
	r.signal(syscall.SIGTERM)
	r.expect(130, "a b c d", "d +INTERRUPTED")
	c.write("d.sh", engineTests)
	c.start("release").expect(0, "d y")
}

func TestSoakSkipsNoTest(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.write("a.sh", `[ -z "$SKEP_PASSED" ]`)
	c.start("soak a", "SKEP_PASSED=passed").expect(0, "a")
}

// newCICheckout has a .ci/run with the targets a, c and b. The last passes the test x, which d has too.
func newCICheckout(t *testing.T) checkout {
	t.Helper()
	c := newCheckout(t)
	targets := []string{"a", "c", "b"}
	script := regexp.MustCompile(`(?m)^(start_lane idle )?run [a-z -]+`).ReplaceAllStringFunc(read(t, root, ".ci/run"), func(string) string {
		target := targets[0]
		targets = targets[1:]
		return "run " + target + " "
	})
	c.write("repo/.ci/run", script)
	c.write("b.sh", `echo x >>"$SKEP_PASSED"`)
	c.write("d.sh", engineTests)
	c.commit()
	return c
}

func TestReleaseCheckDoesNotRepeatCI(t *testing.T) {
	t.Parallel()
	c := newCICheckout(t)
	c.start("run").expect(0, "a b c")
	c.start("release").expect(0, "d y", "a +passed.*\n +taken from .ci/run", "All 4 targets have passed: 4 at this commit")

	// Named targets run anyway, and CI does not cancel their failures.
	c.write("a.sh", "exit 1")
	c.start("release a d").expect(1, "a d x y")
	c.start("release").expect(1, "a", "a +FAILED")
}

func TestOnlyAWholeCIRunAtThisCommitCounts(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(c checkout){
		"another commit": func(c checkout) {
			c.start("run").expect(0, "a b c")
			c.commit()
		},
		"another engine": func(c checkout) {
			c.program("dockerd", "echo 29")
			c.start("run", "SKEP_ENGINE="+c.dir).expect(0, "a b c")
		},
		"changed at the start": func(c checkout) {
			c.write("repo/untracked", "")
			c.write("a.sh", "rm -f untracked")
			c.start("run").expect(0, "a b c")
		},
		"changed at the end": func(c checkout) {
			c.write("a.sh", "echo >generated")
			c.start("run").expect(0, "a b c")
			c.shell("rm a.sh repo/generated")
		},
		"failed later": func(c checkout) {
			c.start("run").expect(0, "a b c")
			c.write("a.sh", "exit 1")
			c.start("run").expect(1, "a")
			c.shell("rm a.sh")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCICheckout(t)
			spoil(c)
			c.start("release").expect(0, "a b c d x y")
		})
	}
}
