//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/internal/testing/testhost"
)

const stackFile = `services:
  web:
    x-skep: {process: sh}
    command: [-c, 'while [ -d %s ]; do sleep 1; done']
    configs: [{source: settings, target: settings}]
    deploy:
      placement: {constraints: [node.role==manager]}
      update_config: {monitor: 100ms}
configs:
  settings: {content: %s}
`

// A drain and the tasks of a disconnected node keep their meaning through an upgrade.
func TestUpgradeDuringMaintenance(t *testing.T) {
	fromEach(t, upgradeDuringMaintenance, latestRelease)
}

func upgradeDuringMaintenance(t *testing.T, release string) {
	c := newCluster(t, release)
	m1, lost := c.managers[0], c.join("w2", "worker")
	extension := must(m1.Control.CreateExtension(c.context(), &api.CreateExtensionRequest{
		Annotations: &api.Annotations{Name: "widget"},
	}))(t).Extension.Id

	stack := filepath.Join(c.dir, "stack.yml")
	for _, content := range []string{"first", "second"} {
		if err := os.WriteFile(stack, fmt.Appendf(nil, stackFile, c.dir, content), 0o600); err != nil {
			t.Fatal(err)
		}
		c.swarmctl("stack", "deploy", "-c", stack, "shop")
	}
	token := c.swarmctl("ui", "token")
	// Both services are pinned, so their replacements cannot start.
	c.createPinned("draining", "w1", "--update-order=start-first", "--label=skep.disruption.deadline=1h")
	c.createPinned("kept", "w2")
	c.swarmctl("node", "drain", "w1")
	lost.process.Process.Kill()
	c.awaitTask("draining", "skep.move")
	kept := c.awaitTask("kept", "skep.disconnected")
	c.tolerateSlowNodes()
	backup := c.backUp("released")

	before := c.objects(m1, extension)
	m1.flags = []string{"--listen-ui", testhost.Addr(t)}
	verify := func() {
		t.Helper()
		c.awaitDashboard(m1.flags[1], token)
		c.swarmctl("stack", "plan", "-c", stack, "shop") // it exits with 2 if the config is not recognized
		c.swarmctl("config", "inspect", "shop_settings.v2")
	}
	for _, n := range append(slices.Clone(c.managers), c.worker) {
		c.restart(n, c.current)
	}
	c.cli = c.current
	verify()
	compare(t, m1, before, c.objects(m1, extension))

	// The new version finishes what the released one began.
	c.start(lost, c.current)
	if back := c.awaitTask("kept", "skep.reconnected"); back.Id != kept.Id {
		t.Errorf("task %s runs instead of the kept task %s", back.Id, kept.Id)
	}
	c.swarmctl("service", "update", "draining", "--detach", "--constraint-rm", "node.hostname==w1")
	c.swarmctl("node", "drain", "--wait", "w1")

	for _, m := range c.managers {
		c.stop(m)
	}
	m1.name = "restored"
	c.restore(c.current, backup, m1.name)
	c.start(m1, c.current)
	verify()
	if spec := c.swarmctl("service", "inspect", "draining"); !strings.Contains(spec, "w1") {
		t.Errorf("the restored service lacks its earlier constraint:\n%s", spec)
	}
}

// createPinned starts a task that runs until the test's directory is removed.
func (c *cluster) createPinned(name, hostname string, flags ...string) {
	c.swarmctl(slices.Concat([]string{"service", "create", name, "--constraint", "node.hostname==" + hostname}, flags,
		[]string{"--process", "sh", "--", "-c", `while [ -d "$0" ]; do sleep 1; done`, c.dir})...)
}

// awaitTask waits until a running task of the service has the label.
func (c *cluster) awaitTask(service, label string) (found *api.Task) {
	c.t.Helper()
	c.eventually(func(ctx context.Context) error {
		list, err := c.managers[0].Control.ListTasks(ctx, &api.ListTasksRequest{})
		for _, t := range list.GetTasks() {
			running := t.DesiredState == api.TaskState_RUNNING && t.Status.State == api.TaskState_RUNNING
			if running && t.ServiceAnnotations.GetName() == service && t.Annotations.GetLabels()[label] != "" {
				found = t
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("no running task of %s has the label %s", service, label))
	})
	return found
}

// awaitDashboard waits until the dashboard accepts the token.
func (c *cluster) awaitDashboard(addr, token string) {
	c.t.Helper()
	c.eventually(func(ctx context.Context) error {
		request := must(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/data/", nil))(c.t)
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := new(http.Client).Do(request)
		if err != nil {
			return err
		}
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			return fmt.Errorf("the dashboard answers %s", response.Status)
		}
		return nil
	})
}
