package browser

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Each outage must leave the lines in the pane, be named there, and end with every line shown once.
func TestLogsOutlastOutages(t *testing.T) {
	managers := startSwarm(t)
	watched, worker := managers[0], newManager(t, "damson")
	worker.start("--join-addr", watched.addr, "--join-token", watched.ctl("cluster", "join-token", "-q", "worker"))
	watched.ctl("cluster", "update", "--heartbeatperiod", "2s")

	// The service prints what the test appends to a file. Its task outlasts the outages of its node.
	source, err := os.Create(filepath.Join(t.TempDir(), "source"))
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	var written []string
	write := func(word string) {
		written = append(written, word)
		if _, err := source.WriteString(word + "\n"); err != nil {
			t.Fatal(err)
		}
	}
	watched.ctl("service", "create", "talker", "--process", "/bin/sh", "--constraint", "node.hostname==damson",
		"--label", "skep.disconnect.grace=1h", "--", "-c", `exec tail -n +1 -f "$0"`, source.Name())

	b := openBrowser(t)
	seeLines := func(words []string) {
		t.Helper()
		b.see(`#log-lines div:not(.stderr) span:last-child`, "^"+strings.Join(words, " ")+"$")
	}
	// outage expects the pane to name a cause until end is called.
	outage := func(word, cause string, end func()) {
		t.Helper()
		b.see("#log-missing", cause)
		seeLines(written)
		write(word)
		end()
		seeLines(written)
		b.see("#log-missing", "^$")
	}
	write("first")
	b.open(watched, "/services/talker#token="+watched.ctl("ui", "token"))
	seeLines(written)

	worker.process.Process.Signal(syscall.SIGSTOP)
	outage("frozen", "node damson is not connected", func() { worker.process.Process.Signal(syscall.SIGCONT) })

	worker.stop(syscall.SIGKILL)
	outage("stopped", "node damson is not connected", func() { worker.start() })

	managers[1].stop(syscall.SIGKILL)
	managers[2].stop(syscall.SIGKILL)
	b.see("#log-missing", "has no leader")
	watched.stop(syscall.SIGKILL) // a new stream must not empty the pane either
	b.see("#log-missing", "disconnected")
	watched.start()
	outage("leaderless", "has no leader", func() { managers[1].start() })

	// A task's page that is opened during an outage does not claim that there is no output.
	task := watched.ctl("service", "ps", "-q", "talker")
	worker.stop(syscall.SIGKILL)
	b.open(watched, "/tasks/"+task)
	b.see("#log-missing", "node damson is not connected")
	b.check(`!document.getElementById("log-lines").checkVisibility()`)
	worker.start()
	seeLines(written)
	b.see("#log-missing", "^$")
}
