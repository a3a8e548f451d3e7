package engineclient

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/moby/moby/client"
)

func TestStoppedEngineIsNotContacted(t *testing.T) {
	unit, err := os.ReadFile("../../../packaging/docker.service.d/skep.conf")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	const socket = "docker.sock"
	runUnit := func(setting string) {
		_, command, _ := strings.Cut(strings.ReplaceAll(string(unit), "/run/", ""), setting+"=-")
		command, _, _ = strings.Cut(command, "\n")
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", command).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
	listen := func() net.Listener {
		l, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	connects := func(when string) {
		conn, err := Dial(t.Context(), socket)
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		conn.Close()
	}
	ofSystemd := listen()
	runUnit("ExecStop")
	runUnit("ExecStartPre")
	connects("after a restart")

	runUnit("ExecStop")
	c, err := AtSocket(socket)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Current(t.Context()).Info(t.Context(), client.InfoOptions{}); !errors.Is(err, errStopped) {
		t.Errorf("after a stop: got %v", err)
	}
	opened, err := Open(unixScheme + socket)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := opened.Info(t.Context(), client.InfoOptions{}); !errors.Is(err, errStopped) {
		t.Errorf("a client for a few requests, after a stop: got %v", err)
	}

	ofSystemd.Close()
	defer listen().Close()
	connects("with a dockerd that was started by hand")
}
