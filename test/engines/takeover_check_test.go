package engines

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
)

// TestTakeoverCheckSurroundings checks a manager with an authorization plugin and a plain container
// that mounts its socket, and then pairs that engine.
func TestTakeoverCheckSurroundings(t *testing.T) {
	t.Parallel()
	h := &shellHost{Engine: must(start(t, 1))[0], t: t}
	h.boot()
	socket := filepath.Join(h.dir, "authz.sock")
	plugin := &httptest.Server{Listener: must(net.Listen("unix", socket)), Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"Implements": ["authz"], "Allow": true}`)
		}),
	}}
	plugin.Start()
	t.Cleanup(plugin.Close)
	h.run("mkdir -p /run/docker/plugins && ln -s " + socket + " /run/docker/plugins/gate.sock")
	if err := h.Configure(Settings{"authorization-plugins": []string{"gate"}}); err != nil {
		t.Fatal(err)
	}
	h.run("docker swarm init --advertise-addr " + h.Addr)
	h.run("docker run -d --name panel -v /var/run/docker.sock:/s " + image + " poll http://127.0.0.1:1")

	const bypass = `bypass the authorization plugins of manager \S+ \(gate\)`
	check := documented("Check")[0]
	h.fails(check, "Blocker: .*"+bypass)
	h.run(check+" --ignore-authorization-plugins", "Warning: .*"+bypass, "can be taken over",
		"Warning: container panel .*-v /run/skep/docker.sock:/s", "Note: .*ssh", "Note: .*Ansible", "Note: .*control panel")
	h.fails(documented("Start the trial")[0], "cannot take over the swarm: .*"+bypass)

	h.startDaemon(documented("Start the trial")[0] + " --ignore-authorization-plugins")
	h.until("swarmctl takeover status", "run 'swarmctl takeover finish'")
	h.run("swarmctl takeover finish --yes")
	h.run("swarmctl cluster health", "bypass the authorization plugins")
	h.fails("swarmctl cluster health --strict")
	h.until("cat "+h.dir+"/swarmd.log", "bypass the Docker Engine's authorization plugins.*gate")

	// Without that flag, the socket's group no longer suffices.
	const asUser = "setpriv --reuid 65534 --regid $(stat -c %g /run/skep/docker.sock) --clear-groups docker -H unix:///run/skep/docker.sock node ls"
	h.run(asUser, "Leader")
	h.killSwarmd()
	h.startDaemon(documented("Start the trial")[0])
	h.until("docker -H unix:///run/skep/docker.sock node ls", "Leader")
	h.fails(asUser, `only root may use .*\(gate\)`)
}
