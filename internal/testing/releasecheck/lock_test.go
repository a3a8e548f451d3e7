package releasecheck

import (
	"fmt"
	"syscall"
	"testing"
)

// holdLock starts a command that has the lock until it is killed.
func (c checkout) holdLock() run {
	c.t.Helper()
	c.shell("rm -f held && mkfifo held")
	r := c.startShell("source repo/.ci/lock; take_lock make bench; echo >held; exec sleep 3600")
	c.t.Cleanup(func() {
		_ = r.cmd.Process.Kill()
		_ = r.cmd.Wait()
	})
	read(c.t, c.dir, "held")
	return r
}

// startWaiting returns once a command has said that it waits for the holder.
func (c checkout) startWaiting(command string, holder run) run {
	c.t.Helper()
	c.write("stderr", "")
	r := c.startShell("exec " + command + " 2>stderr")
	c.shell(fmt.Sprintf(`until [ -s stderr ]; do ((SECONDS < 120)) || exit; sleep 0.05; done; cat stderr ran
		grep "held by 'make bench' (pid %d) in $PWD since 2" stderr && [ ! -s ran ]`, holder.cmd.Process.Pid))
	return r
}

func (r run) signal(s syscall.Signal) {
	r.t.Helper()
	if err := r.cmd.Process.Signal(s); err != nil {
		r.t.Fatal(err)
	}
}

func TestScriptsWaitUntilTheHolderIsKilled(t *testing.T) {
	t.Parallel()
	c := newHostsCheckout(t)
	for script, ran := range map[string]string{".ci/release": "a b c d", ".ci/soak a": "a", "test/hosts/run": "a b"} {
		holder := c.holdLock()
		r := c.startWaiting("bash repo/"+script, holder)
		holder.signal(syscall.SIGKILL)
		r.expect(0, ran)
	}
}

func TestTargetsBuildNothingWhileTheyWait(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	for _, file := range []string{"Makefile", "test/suites.mk", "test/benchmarks.mk", "internal/sys/version/version.go"} {
		c.write("repo/"+file, read(t, root, file))
	}
	c.program("bin/go", "[ $1 = env ] || echo go >>../ran")
	holder := c.holdLock()
	for _, target := range append(submatches(`^(bench[a-z-]*):`, read(t, root, "test/benchmarks.mk")), "test-hosts", "test-hosts-idle") {
		c.shell("timeout 120 make -C repo --dry-run " + target)
		r := c.startWaiting("make -C repo "+target, holder)
		r.signal(syscall.SIGTERM)
		_ = r.cmd.Wait() // it returns once no process has the output open
	}
}

func TestNestedCommandSharesTheLock(t *testing.T) {
	t.Parallel()
	c := newHostsCheckout(t)
	c.write("c.sh", "timeout 120 bash test/hosts/run upkeep && ! flock -n ../lock true && grep '.ci/soak c' ../lock")
	c.start("soak c").expect(0, "b c")
}

func TestDaemonDoesNotKeepTheLock(t *testing.T) {
	t.Parallel()
	c := newHostsCheckout(t)
	c.write("a.sh", "setsid sleep 3600 & echo $! >../daemon")
	c.startHosts("a").expect(0, "a")
	c.shell("flock -w 120 lock true; status=$?; kill $(<daemon) && exit $status")
}
