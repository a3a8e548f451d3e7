//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/testing/testhost"
)

// Both swarmctls read the records of the release after the upgrade of its only manager.
func TestUpgradeKeepsRecords(t *testing.T) {
	fromEach(t, upgradeWithRecords, latestRelease)
}

func upgradeWithRecords(t *testing.T, release string) {
	c := emptyCluster(t, release)
	m := c.newNode("m1")
	c.managers = []*node{m}
	userPort := testhost.Addr(t)
	m.flags = []string{"--listen-user-api", userPort}
	c.start(m, c.released, "--autolock")
	c.unlockKey = c.swarmctl("cluster", "unlock-key", "-q")
	file := func(name, content string) string {
		path := filepath.Join(c.dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	user := filepath.Join(c.dir, "ci")
	c.swarmctl("user", "create", "ci", "--role", "deploy", "--stack", "shop", "--allow-port", "8080", "--out", user)
	stack := file("stack.yml", "services: {web: {image: 'localhost:1/web', deploy: {replicas: 0}}}")
	c.swarmctl("stack", "deploy", "--resolve-image", "never", "--message", "first release", "-c", stack, "shop")
	c.swarmctl("notify", "add", "pager", "--url-file", file("url", "http://localhost:1/hook"))
	c.swarmctlWithInput("secret", "registry", "login", "localhost:1", "-u", "builder", "--password-stdin")
	inHalfAYear := fmt.Sprintf("skep.schedule=0 0 1 %d *", time.Now().AddDate(0, 6, 0).Month())
	c.swarmctl("service", "create", "nightly", "--mode=replicated-job", "--label", inHalfAYear, "--process", "true")
	c.swarmctl("job", "run", "nightly")
	records := func() map[string]proto.Message {
		all := map[string]proto.Message{}
		index(all, must(m.Control.ListResources(c.context(), &api.ListResourcesRequest{}))(t).Resources...)
		return all
	}
	before := records()

	c.restart(m, c.current)
	compare(t, m, before, records())
	for _, bin := range []string{c.current, c.released} {
		c.cli = bin
		remote := exec.CommandContext(c.context(), filepath.Join(bin, "swarmctl"), "-H", "tcp://"+userPort, "stack", "ls")
		remote.Env = []string{"SWARM_CERT_PATH=" + user, "HOME=" + c.dir}
		if out, err := remote.CombinedOutput(); err != nil || !strings.Contains(string(out), "shop") {
			t.Errorf("%s does not accept the released certificate: %v\n%s", bin, err, out)
		}
		for command, want := range map[string]string{
			"user ls":             "8080",
			"audit":               "create user",
			"stack history shop":  "first release",
			"notify ls":           "pager",
			"registry ls":         "builder",
			"job history nightly": "succeeded",
		} {
			if got := c.swarmctl(strings.Fields(command)...); !strings.Contains(got, want) {
				t.Errorf("%s from %s lacks %q:\n%s", command, bin, want, got)
			}
		}
	}
}
