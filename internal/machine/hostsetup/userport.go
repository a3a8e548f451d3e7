package hostsetup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const defaultUserPort, userPortFlag = "4243", "--listen-user-api"

// userHost matches the names and addresses that swarmd accepts. They need no quoting.
var userHost = regexp.MustCompile(`^([\w-]+(\.[\w-]+)*|[[:xdigit:]:]+)$`)

func userPortFlags(o Options) string {
	return userPortFlag + " 0.0.0.0:" + defaultUserPort + " --user-api-name " + o.UserHost
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// UserPort returns the number of the host's user port, and whether swarmd listens on it. A node keeps the address
// that its options have.
func (h Host) UserPort() (port string, open bool) {
	port = defaultUserPort
	if i := slices.Index(h.options, userPortFlag); h.member && i >= 0 && i+1 < len(h.options) {
		port = portOf(h.options[i+1])
	}
	return port, strings.Contains(h.listeners[port], `"swarmd"`)
}

// checkUserPort prevents a restart that swarmd or its tasks would not survive.
func checkUserPort(h Host, o Options) error {
	port, open := h.UserPort()
	_, taken := h.listeners[port]
	switch {
	case o.UserHost == "":
		return nil
	case !userHost.MatchString(o.UserHost):
		return fmt.Errorf("the certificate of its user port cannot have the name %q: connect by a host name or an IP address", o.UserHost)
	case open:
		return nil
	case taken:
		return fmt.Errorf("another program listens on its port %s: stop it, or set %s in %s by hand", port, userPortFlag, optionsFile)
	case h.member && slices.Contains(h.options, "--stop-tasks"):
		return fmt.Errorf("its swarmd runs with --stop-tasks, so a restart would stop its tasks: set %s in %s by hand", userPortFlag, optionsFile)
	}
	return nil
}

// OpenUserPort returns the step that restarts a running manager with its user port. The other options stay.
func OpenUserPort(h Host, o Options, unlockKey string) Step {
	var edit string
	if !slices.Contains(h.options, userPortFlag) {
		edit = `sed -i -E "s/^SWARMD_OPTS=[\"']?/&` + userPortFlags(o) + ` /" ` + optionsFile + "\n"
	}
	port, _ := h.UserPort()
	return Step{Input: unlockKey + "\n", Script: edit + restartAndUnlock + `deadline=$(($(date +%s) + 300))
until ss -Hltnp sport = :` + port + ` | grep -q swarmd && swarmctl --context default node ls >/dev/null 2>&1; do
  test "$(date +%s)" -lt "$deadline" || { echo "swarmd does not serve the user port: see 'journalctl -u swarmd' there" >&2; exit 1; }
  sleep 1
done`}
}
