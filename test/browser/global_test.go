package browser

import (
	"syscall"
	"testing"
)

func TestGlobalServiceWithASilentNode(t *testing.T) {
	watched, worker := newManager(t, "alder"), newManager(t, "damson")
	watched.start()
	eventually(t, "there is a leader", func() bool { return watched.health().leader() != "" })
	watched.ctl("cluster", "update", "--heartbeatperiod", "2s")
	worker.start("--join-addr", watched.addr, "--join-token", watched.ctl("cluster", "join-token", "-q", "worker"))
	watched.ctl("service", "create", "agent", "--process", "/bin/sleep", "--mode", "global", "--", "600")

	b := openBrowser(t)
	b.open(watched, "/#token="+watched.ctl("ui", "token"))
	b.see("#service-agent", "2/2 converged$")
	worker.process.Process.Signal(syscall.SIGSTOP)
	b.see("#service-agent", `1/2 \(1 unknown\) unknown node damson is down$`)
	b.inspect("silent-overview")
	b.open(watched, "/services/agent")
	b.see("#rollout", `1/2 tasks running, 1 unknown\.`)
	b.inspect("silent-service")
	worker.process.Process.Signal(syscall.SIGCONT)
	b.see("#rollout", `2/2 tasks running\.`)
}
