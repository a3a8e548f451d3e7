package releasecheck

import (
	"strings"
	"testing"
)

func TestSoakNeedsATimeOrTargets(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.start("soak").expect(2, "", "usage: make soak TIME=1h.*: a b c d")
	c.start("soak --time 60").expect(2, "", "'60' is not a time")
	c.start("soak x").expect(2, "", ".* has no target 'x'")
}

func TestSoakPrintsTheCommandThatRepeatsEachFailure(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.write("a.sh", "echo $SEED >>../seeds; exit 1")
	c.write("d.sh", "echo 'FAIL sim; repeat it with: go test -first 7'; exit 1")
	c.start("soak b").expect(0, "b", "b +passed")
	c.start("soak --time 1h a").expect(1, "a")
	r := c.start("soak a b d", "SKEP_ENGINE=/opt/docker")
	r.expect(1, "a b d", "a +FAILED", "b +passed", "d +FAILED.*\n +repeat it with: go test -first 7$")

	seeds := strings.Fields(read(t, c.dir, "seeds"))
	if seeds[0] == seeds[1] {
		t.Errorf("both runs had the seed %s", seeds[0])
	}
	r.expect(1, "a b d", " +repeat it with: make a SEED="+seeds[1]+" SKEP_ENGINE='/opt/docker'$")
}

// endTime is a target that lets the time of the soak run out, and never ends by itself.
const endTime = "echo >../clock; sleep 3600"

func newTimedCheckout(t *testing.T) checkout {
	t.Helper()
	c := newCheckout(t)
	c.shell("mkfifo clock")
	c.program("bin/sleep", `[ $1 = 1h ] && exec cat ../clock; exec /bin/sleep $1`)
	return c
}

func TestSoakEndsWithItsTimeAndTheNextGoesOn(t *testing.T) {
	t.Parallel()
	c := newTimedCheckout(t)
	c.write("b.sh", endTime)
	c.start("soak --time 1h a b c").expect(0, "a b", "a +passed", "b +stopped before its end", "c +not run")
	c.start("soak --time 1h a b c").expect(0, "a b c", "c +passed\na +passed\nb +stopped")
}

func TestSoakRepeatsATargetAndKeepsAFailureOfAStoppedOne(t *testing.T) {
	t.Parallel()
	c := newTimedCheckout(t)
	const failedSubtest = "\x16--- FAIL: TestOne/seed1 (0.00s)" // as -v=test2json prints it
	c.write("a.sh", "if ! mkdir ../once; then echo '"+failedSubtest+"'; "+endTime+"; fi")
	c.start("soak --time 1h a").expect(1, "a a", "a +passed\na +FAILED.*\n +repeat it with: make a SEED=")
}

func TestSoakLeavesNoTaskAndNoFile(t *testing.T) {
	t.Parallel()
	c := newTimedCheckout(t)
	c.shell("mkfifo alive")
	c.write("a.sh", "mktemp >../temporary; HOME=$TMPDIR/task setsid sh -c '"+endTime+"' 3>../alive")
	r := c.start("soak --time 1h a")
	read(t, c.dir, "alive") // it returns once the task has exited
	r.expect(0, "a")
	c.shell(`test ! -e "$(cat temporary)"`)
}
