package engines

import (
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/internal/testing/vaulttest"
)

// keyFiles holds files that use every key of docker stack deploy, which a test in
// internal/project/compose checks against Docker's schema.
const keyFiles = "../../internal/project/compose/testdata/keys"

// TestStackFiles deploys the same files with each docker CLI in PATH and with swarmctl, in both
// orders. The second command must change nothing.
func TestStackFiles(t *testing.T) {
	t.Parallel()
	s := &dockerSwarm{t: t, hosts: must(start(t, 1))}
	s.socket = filepath.Join(s.hosts[0].dir, "api.sock")
	// The manager accepts a secret with a driver only if it finds the provider.
	plugins := filepath.Join(s.hosts[0].dir, "plugins")
	must(plugins, os.Mkdir(plugins, 0o700))
	listener := must(net.Listen("unix", filepath.Join(plugins, "vault.sock")))
	defer listener.Close()
	go vaulttest.Serve(listener, func(vaulttest.Question) vaulttest.Answer { return vaulttest.Answer{} })
	s.swarmd = s.startSwarmd(s.hosts[0], "--plugin-dir", plugins)
	s.await("ready", "node", "inspect", "self", "--format", "{{.Status.State}}")
	node := must(s.docker("node", "inspect", "self", "--format", "{{.ID}}"))
	must(s.docker("network", "create", "--driver", "overlay", "outside"))
	must(s.docker("secret", "create", "outside", keyFiles+"/password.txt"))
	must(s.docker("config", "create", "outside", keyFiles+"/site.conf"))

	for version, docker := range dockerClients() {
		c := stackClients{s: s, docker: docker, swarmctl: filepath.Join(binaries(t), "swarmctl")}
		t.Run(version+"/running", func(t *testing.T) {
			must(s.docker("node", "update", "--availability", "active", node))
			c.compare(t, true, "testdata/stackfiles/running.yml")
		})
		// The other files name images that do not exist. On a paused node their tasks stay pending.
		must(s.docker("node", "update", "--availability", "pause", node))
		t.Run(version+"/one file", func(t *testing.T) { c.compare(t, false, keyFiles+"/stack.yml") })
		t.Run(version+"/override", func(t *testing.T) { c.compare(t, false, keyFiles+"/stack.yml", keyFiles+"/override.yml") })
		if version >= "28" {
			t.Run(version+"/recent keys", func(t *testing.T) { c.compare(t, false, keyFiles+"/recent.yml") })
			t.Run(version+"/recent override", func(t *testing.T) { c.compare(t, false, keyFiles+"/recent.yml", keyFiles+"/recent-override.yml") })
		}
	}
}

// dockerClients returns the docker commands in PATH by version.
func dockerClients() map[string]string {
	clients := map[string]string{}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		path := filepath.Join(dir, "docker")
		if out, err := exec.Command(path, "--version").Output(); err == nil {
			version, _, _ := strings.Cut(strings.TrimPrefix(string(out), "Docker version "), ",")
			clients[version] = path
		}
	}
	return clients
}

type stackClients struct {
	s                *dockerSwarm
	docker, swarmctl string
}

func (c stackClients) run(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = []string{
		"HOME=" + c.s.hosts[0].dir, "DOCKER_HOST=unix://" + c.s.socket, "SWARM_SOCKET=" + filepath.Join(c.s.hosts[0].dir, "control.sock"),
		"FROM_SHELL=shell", "EMPTY_BUT_IN_SHELL=shell",
	}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, out, &stderr)
	}
	return string(out)
}

func (c stackClients) compare(t *testing.T, runs bool, files ...string) {
	args := []string{"--resolve-image", "never", "app"}
	for _, file := range files {
		args = append(args, "-c", file)
	}
	deploy := map[string][]string{
		c.docker:   append([]string{"stack", "deploy"}, args...),
		c.swarmctl: append([]string{"stack", "deploy", "--detach", "--timeout", "1m"}, args...),
	}
	var created []map[string]string
	for _, order := range [][2]string{{c.docker, c.swarmctl}, {c.swarmctl, c.docker}} {
		t.Run(filepath.Base(order[0])+" first", func(t *testing.T) {
			defer c.run(t, c.swarmctl, "stack", "rm", "app")
			c.run(t, order[0], deploy[order[0]]...)
			if runs {
				c.run(t, c.swarmctl, "service", "wait", "--timeout", "2m", "app_web")
			}
			created = append(created, c.objects(t))
			before := c.services(t, runs)
			c.run(t, c.swarmctl, append([]string{"stack", "plan"}, args...)...) // exits 2 if there are changes
			c.run(t, order[1], deploy[order[1]]...)
			reportDifferences(t, before, c.services(t, runs))
		})
	}
	if len(created) == 2 { // a second deploy never updates a network, so compare two first ones
		reportDifferences(t, created[0], created[1])
	}
}

// services returns the spec of each service, and its tasks if they run.
func (c stackClients) services(t *testing.T, runs bool) map[string]string {
	t.Helper()
	out := c.inspect(t, "service", "{{.Spec.Name}} {{json .Spec}}")
	if runs {
		out["tasks"] = c.run(t, c.docker, "stack", "ps", "app", "--format", "{{.ID}} {{.DesiredState}}")
	}
	return out
}

// objects describes the stack's networks, secrets and configs, without what the swarm allocates.
func (c stackClients) objects(t *testing.T) map[string]string {
	t.Helper()
	out := c.inspect(t, "network", `network/{{.Name}} {{.Driver}} {{.Internal}} {{.Attachable}} {{.Labels}} {{.IPAM.Driver}}`+
		` {{index .Options "com.docker.network.driver.mtu"}} {{if .Internal}}{{json .IPAM}}{{end}}`)
	maps.Copy(out, c.inspect(t, "secret", "secret/{{.Spec.Name}} {{json .Spec}}"))
	maps.Copy(out, c.inspect(t, "config", "config/{{.Spec.Name}} {{json .Spec}}"))
	return out
}

// inspect formats each object of the stack, and indexes the results by their first word.
func (c stackClients) inspect(t *testing.T, kind, format string) map[string]string {
	t.Helper()
	out := map[string]string{}
	ids := strings.Fields(c.run(t, c.docker, kind, "ls", "-q", "--filter", "label=com.docker.stack.namespace=app"))
	if len(ids) == 0 {
		return out
	}
	for line := range strings.Lines(c.run(t, c.docker, slices.Concat([]string{kind, "inspect", "--format", format}, ids)...)) {
		name, rest, _ := strings.Cut(line, " ")
		out[name] = rest
	}
	return out
}

func reportDifferences(t *testing.T, first, second map[string]string) {
	t.Helper()
	if len(first) == 0 || len(first) != len(second) {
		t.Errorf("first %v, then %v", slices.Sorted(maps.Keys(first)), slices.Sorted(maps.Keys(second)))
	}
	for name, want := range first {
		if got := second[name]; got != want {
			t.Errorf("%s differs:\nfirst: %s then: %s", name, want, got)
		}
	}
}
