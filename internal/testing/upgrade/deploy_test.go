//go:build upgrade

package upgrade

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Each swarmctl deploys and undoes a stack with each leader.
func TestDeployAcrossReleases(t *testing.T) {
	fromEach(t, deployAcrossReleases, latestRelease)
}

func deployAcrossReleases(t *testing.T, release string) {
	c := newMixedCluster(t, release)
	m := c.managers[0]
	const (
		idle  = "{image: 'localhost:1/web:%d', deploy: {replicas: 0}}"
		stuck = "{image: 'localhost:1/web', deploy: {placement: {constraints: [node.labels.gpu==true]}}}"
	)
	deploy := func(services string, flags ...string) (int, string) {
		path := filepath.Join(c.dir, "stack.yml")
		if err := os.WriteFile(path, []byte("services: {"+services+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
		args := append([]string{"-s", m.socket, "stack", "deploy", "--resolve-image", "never", "-c", path, "shop"}, flags...)
		out, err := exec.CommandContext(c.context(), filepath.Join(c.cli, "swarmctl"), args...).CombinedOutput()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			return exit.ExitCode(), string(out)
		}
		return 0, string(must(out, err)(t))
	}
	tag := 0
	for _, leader := range []string{c.released, c.current, c.released} {
		c.lead(leader)
		for _, c.cli = range []string{c.current, c.released} {
			tag++
			if status, out := deploy(fmt.Sprintf("web: "+idle+", other: "+idle, tag, 1)); status != 0 {
				t.Fatalf("%s with leader %s exited with %d:\n%s", c.cli, leader, status, out)
			}
			status, out := deploy(fmt.Sprintf("web: "+idle+", gpu: "+stuck, 100), "--atomic", "--timeout", "2s")
			services := c.swarmctl("service", "ls")
			undone := strings.Contains(services, fmt.Sprintf("web:%d", tag)) && strings.Contains(services, "shop_other") &&
				!strings.Contains(services, "web:100") && !strings.Contains(services, "shop_gpu")
			if status != 3 || !strings.Contains(out, "was rolled back to revision") || !undone {
				t.Fatalf("%s with leader %s exited with %d:\n%s\n%s", c.cli, leader, status, out, services)
			}
		}
	}
}
