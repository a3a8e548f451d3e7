//go:build upgrade

package upgrade

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/version"
	"skep/internal/testing/samples"
)

// Managers that are more than one release behind cannot run beside this code, so they are all stopped before any starts again.
func TestManagersUpgradeTogether(t *testing.T) {
	fromEach(t, upgradeTogether, release1, release12)
}

func upgradeTogether(t *testing.T, release string) {
	c := newCluster(t, release)
	extension := c.populate()
	if release != release1 {
		c.createOwnResources()
	}
	c.awaitStarts(tasks)
	c.expectNoRollingUpgrade()
	c.awaitSnapshot(c.managers)
	c.swarmctlWithInput("only in the log", "secret", "create", "last", "-")
	before := c.lastingObjects(c.managers[0], extension)

	for _, m := range c.managers {
		m.process.Process.Signal(syscall.SIGTERM)
	}
	for _, m := range c.managers {
		if err := m.process.Wait(); err != nil {
			t.Fatalf("%s did not exit cleanly: %v", m.name, err)
		}
	}
	for _, m := range c.managers {
		c.launch(m, c.current)
	}
	for _, m := range c.managers {
		c.awaitState(m, skep.StatusResponse_RUNNING)
	}
	c.cli = c.current

	for _, m := range c.awaitHealthy().Managers {
		if !strings.HasPrefix(m.Version, version.Number) {
			t.Errorf("%s reports version %q, want %s", m.Hostname, m.Version, version.Number)
		}
	}
	for _, m := range c.managers {
		after := c.lastingObjects(m, extension)
		for id, want := range before {
			if !proto.Equal(after[id], want) {
				t.Errorf("%T changed on %s:\n got %v\nwant %v", want, m.name, after[id], want)
			}
		}
	}
	c.awaitStarts(tasks)
	// New tasks show that the secret's data is intact, also on the worker that still runs the release.
	c.swarmctl("service", "update", "everywhere", "--force", "--update-parallelism", "0")
	c.awaitStarts(tasks + 4)
}

// createOwnResources stores a user, a stack's revision, a receiver and a login.
func (c *cluster) createOwnResources() {
	c.swarmctl("user", "create", "ci", "--role", "deploy", "--stack", "shop", "--out", filepath.Join(c.dir, "ci"))
	c.swarmctlWithInput("services: {web: {image: 'localhost:1/web', deploy: {replicas: 0}}}",
		"stack", "deploy", "--resolve-image", "never", "-c", "-", "shop")
	c.swarmctl("notify", "add", "pager", "--url-file", c.write("url", "http://127.0.0.1:1/sample-receiver"))
	// The leader tries its logins. That of a sample runs in a synctest bubble, where it cannot resolve a name.
	c.swarmctlWithInput("sample-login", "registry", "login", "127.0.0.1:1", "-u", "builder", "--password-stdin")
}

// lastingObjects adds Skep's own resources to c.objects. The leader updates those, so only their names are compared.
func (c *cluster) lastingObjects(m *node, extensionID string) map[string]proto.Message {
	all := c.objects(m, extensionID)
	for _, r := range must(samples.List(c.context(), m.Control))(c.t).Resources {
		all["resource "+r.Id] = &api.Resource{Kind: r.Kind, Annotations: &api.Annotations{Name: r.GetAnnotations().GetName()}}
	}
	return all
}
