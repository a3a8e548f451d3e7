package releasecheck

import "testing"

// stubChains has steps that behave like the targets of stubMakefile.
const stubChains = `chains=([site]='a b' [upkeep]=b)
stub() { echo $1 >>../ran; if [ -e ../$1.sh ]; then . ../$1.sh; fi; }
step_a() { stub a; }
step_b() { stub b; }
`

func newHostsCheckout(t *testing.T) checkout {
	t.Helper()
	c := newCheckout(t)
	runner := read(t, root, "test/hosts/run")
	c.write("repo/test/hosts/run", runner)
	for _, file := range submatches(`^source (test/\S+)`, runner) {
		c.write("repo/"+file, stubChains)
	}
	c.write("repo/dist/skep_1_amd64.deb", "")
	c.program("repo/test/hosts/vms", "true")
	c.program("bin/id", "echo 0")
	c.commit()
	return c
}

func (c checkout) startHosts(names string, variables ...string) run {
	c.t.Helper()
	return c.startShell("PACKAGE_COMMIT=${PACKAGE_COMMIT-$(<head)} exec bash repo/test/hosts/run "+names, variables...)
}

func TestSummaryShowsChainsWithoutCountingThem(t *testing.T) {
	t.Parallel()
	c := newHostsCheckout(t)
	commit := c.commit()
	c.write("a.sh", "false; true")
	c.startHosts("upkeep site").expect(1, "a b", "FAIL a")
	c.write("a.sh", "true")
	c.program("dockerd", "echo 29")
	c.startHosts("", "SKEP_ENGINE="+c.dir).expect(0, "a b")
	c.start("release").expect(0, "a b c d", "Host chains with 29.*\nhosts-site +passed",
		"Host chains with Docker-from-Debian.*\nhosts-site +FAILED at "+commit, `hosts-upkeep +passed in \d+ s at `+commit+"$")
	c.commit()
	c.start("release a").expect(0, "a", "hosts-upkeep +passed .* an earlier commit")
}

func TestOnlyAWholeChainAtOneCommitPasses(t *testing.T) {
	t.Parallel()
	c := newHostsCheckout(t)
	const unrecorded = "The result of site will not be recorded"
	c.startHosts("a b").expect(0, "a b")
	c.startHosts("site", "PACKAGE_COMMIT=").expect(0, "a b", unrecorded)
	c.startHosts("site", "PACKAGE_COMMIT="+c.commit()+".dirty").expect(0, "a b", unrecorded)
	c.write("repo/untracked", "")
	c.startHosts("site").expect(0, "a b", unrecorded)
	c.commit()
	c.start("release").expect(0, "a b c d", "No host chain has a result")

	c.write("b.sh", "echo >generated")
	c.startHosts("site").expect(1, "a b")
	c.shell("rm repo/generated")
	c.write("b.sh", "kill $$")
	c.startHosts("upkeep").expect(-1, "b")
	c.start("release").expect(0, "", "hosts-site +OUTDATED", "hosts-upkeep +INTERRUPTED")
}
