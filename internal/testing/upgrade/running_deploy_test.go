//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/client"
)

// workerScript stops only once the test allows that, or its directory is removed, because a process outlives swarmd.
const workerScript = `dir=$1 task=$2
trap 'until [ -e "$dir/$task.done" ] || [ ! -d "$dir" ]; do sleep 0.2; done; exit 0' TERM
while [ -d "$dir" ]; do sleep 0.2; done
`

const (
	workerStack = `
services:
  first:
    x-skep: {process: /bin/sh}
    command: [%[1]s/script, %[1]s, first%[2]d]
    stop_grace_period: 30m
    deploy: {labels: {version: "%[2]d"}}
  second:
    x-skep: {process: /bin/sh}
    command: [%[1]s/script, %[1]s, second%[2]d]
    stop_grace_period: 30m
    deploy: {labels: {version: "%[2]d"}}
    depends_on: [first]
`
	brokenService = `
  third:
    x-skep: {process: /bin/sh}
    command: [-c, exit 1]
    deploy: {restart_policy: {condition: none}}
    depends_on: [second]
`
)

// One release begins a deploy or an undo, the other writes its second service, and the first ends it.
func TestRunningDeployAcrossReleases(t *testing.T) {
	fromEach(t, runningDeployAcrossReleases, latestRelease)
}

func runningDeployAcrossReleases(t *testing.T, release string) {
	c := newMixedCluster(t, release)

	for i, leaders := range [][2]string{{c.released, c.current}, {c.current, c.released}} {
		w := &workers{cluster: c, stack: fmt.Sprint("app", i), dir: t.TempDir(), leaders: leaders}
		w.write("script", workerScript)
		w.lead(leaders[0])
		w.deploy(1, "")
		w.expectExit(0, "has converged")

		w.deploy(2, "")
		w.replaceAcrossLeaders(1, 2)
		w.expectExit(0, "has converged")

		w.write("first2.done", "")
		w.write("second2.done", "")
		w.deploy(3, brokenService)
		w.awaitVersion("second", 3)
		w.replaceAcrossLeaders(3, 2)
		w.expectExit(3, "was rolled back to revision 2")
		if services := c.swarmctl("service", "ls"); strings.Contains(services, w.stack+"_third") {
			t.Fatalf("the undo has left the new service:\n%s", services)
		}
	}
}

// workers is a stack of two services, each of which holds up a deploy until the test lets its old task stop.
type workers struct {
	*cluster
	stack, dir string
	leaders    [2]string
	leader     string
}

func (w *workers) write(name, content string) {
	if err := os.WriteFile(filepath.Join(w.dir, name), []byte(content), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

func (w *workers) lead(bin string) {
	w.cluster.lead(bin)
	w.leader, w.cli = bin, bin
}

func (w *workers) deploy(version int, more string) {
	w.write("stack.yml", fmt.Sprintf(workerStack, w.dir, version)+more)
	w.swarmctl("stack", "deploy", "--atomic", "--detach", "-c", filepath.Join(w.dir, "stack.yml"), w.stack)
}

// replaceAcrossLeaders changes the leader while the deploy waits for each service.
func (w *workers) replaceAcrossLeaders(old, next int) {
	for i, service := range []string{"first", "second"} {
		w.awaitVersion(service, next)
		if w.leader == w.current {
			w.awaitPause() // so that the release has to continue from a record with a pause
		}
		w.lead(w.leaders[1-i])
		w.write(fmt.Sprint(service, old, ".done"), "")
	}
}

func (w *workers) awaitVersion(service string, version int) {
	w.t.Helper()
	w.eventually(func(ctx context.Context) error {
		found, err := w.managers[0].Control.ListServices(ctx, &api.ListServicesRequest{})
		for _, v := range found.GetServices() {
			if a := v.Spec.Annotations; a.Name == w.stack+"_"+service && a.Labels["version"] == fmt.Sprint(version) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%s of %s does not have version %d", service, w.stack, version))
	})
}

func (w *workers) awaitPause() {
	w.t.Helper()
	conn := must(client.DialSocket(w.managers[0].socket))(w.t)
	defer conn.Close()
	w.eventually(func(ctx context.Context) error {
		found, err := skep.NewDeploysClient(conn).ListDeploys(ctx, &skep.ListDeploysRequest{Stack: w.stack})
		for _, d := range found.GetDeploys() {
			if d.Phase == skep.StackDeploy_WRITING && d.PausedAt != nil {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("no timeout pauses: %v", found))
	})
}

func (w *workers) expectExit(status int, text string) {
	w.t.Helper()
	wait := exec.CommandContext(w.context(), filepath.Join(w.cli, "swarmctl"), "-s", w.managers[0].socket, "stack", "wait", w.stack)
	out, _ := wait.CombinedOutput() // the exit status is checked
	if got := wait.ProcessState.ExitCode(); got != status || !strings.Contains(string(out), text) {
		w.t.Fatalf("stack wait exited with %d, want %d and %q:\n%s", got, status, text, out)
	}
}
