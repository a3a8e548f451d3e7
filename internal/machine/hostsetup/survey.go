package hostsetup

import (
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	engineSocket = "/var/run/docker.sock"
	docker       = "docker -H unix://" + engineSocket
	optionsFile  = "/etc/default/swarmd"
	stateDir     = "/var/lib/swarmd"
	daemonFile   = "/etc/docker/daemon.json"
	// nftablesBackend matches the setting in daemonFile, and its effect in the engine's description.
	nftablesBackend = `"(firewall-backend":|FirewallBackend":\{"Driver":)"nftables`
	// markPrefix begins the first line of an options file that a setup has written.
	markPrefix = "# Written by swarmctl for "
)

// SurveyScript prints the facts about a host, and changes nothing. Its argument may be the HOST and PORT of a manager.
// The prefix sets its lines apart from those of a login script.
const SurveyScript = `fact() { echo "skep-fact $*"; }
fact system "$(. /etc/os-release; echo "$ID $ID_LIKE")"
fact hostname "$(uname -n)"
fact arch "$(dpkg --print-architecture)"
if test -d /run/systemd/system; then fact systemd; fi
if command -v swarmd >/dev/null; then fact installed; fact version "$(swarmd --version)"; fi
if command -v nft >/dev/null; then fact nft; fi
lacks() { unshare --net ip link add trial type "$@" 2>&1 | grep -Eq 'Unknown device type|not supported'; }
if lacks vxlan id 1 dstport 4789; then fact no-vxlan; fi
if ! command -v wireguard-go >/dev/null && ! command -v wireguard >/dev/null && lacks wireguard; then fact no-wireguard; fi
if test -e ` + stateDir + `/certificates/swarm-node.crt; then fact member; fi
if test -e ` + stateDir + `/raft; then fact manager; fi
fact options "$(sed -n 's/^SWARMD_OPTS=//p' ` + optionsFile + ` 2>/dev/null | tr "\n\"'=" ' ')"
if test -e /snap/bin/docker; then fact snap; fi
fact mark "$(sed -n 's/^` + markPrefix + `//p' ` + optionsFile + ` 2>/dev/null)"
if command -v docker >/dev/null || command -v dockerd >/dev/null; then
  fact docker
  format='{{.ServerVersion}} {{.LiveRestoreEnabled}} {{with .Swarm}}{{.LocalNodeState}} {{.NodeID}} {{.NodeAddr}}{{end}}'
  fact engine "$(timeout 60 ` + docker + ` info --format "$format" 2>/dev/null)"
  if test "$(timeout 60 ` + docker + ` info --format '{{.MemoryLimit}}' 2>/dev/null)" = false; then fact no-memory-limits; fi
fi
if { cat ` + daemonFile + ` || true; timeout 60 ` + docker + ` info --format '{{json .}}'; } 2>/dev/null | tr -d ' \t\n' |
  grep -Eq '` + nftablesBackend + `'; then fact nftables-backend; fi
ip -oneline address show up scope global | while read -r _ link _ address _; do fact address "$link" "$address"; done
ss -Hltnp | while read -r _ _ _ address _ programs; do fact listener "$address" "$programs"; done
if ip -4 route show default | grep -q .; then fact routed; fi
if test -n "${1:-}" && ! timeout 10 bash -c ': </dev/tcp/$0/$1' "$1" "$2" 2>/dev/null; then fact unreachable; fi
fact time "$(date +%s)"
fact end`

// Host is what a survey has found.
type Host struct {
	Name, Arch string
	// EngineNodeID is empty unless the engine is in a swarm.
	EngineNodeID string
	// NoMemoryLimits means that the engine drops the memory limits of containers.
	NoMemoryLimits bool

	debian, systemd, installed, nft bool
	// noVXLAN means that the kernel lacks that module, and noWireGuard that wireguard-go is missing too.
	noVXLAN, noWireGuard bool
	// member means that swarmd has the identity of a node.
	member bool
	// manager means that it also has a raft log.
	manager bool
	// version is what the installed swarmd prints for --version.
	version string
	// options are the words of SWARMD_OPTS.
	options []string
	// mark says for which swarm a setup has written the options, if one has.
	mark string
	// nftablesBackend means that the engine keeps its rules in nftables.
	nftablesBackend bool
	// engineVersion is empty if the engine does not answer.
	docker, snap, liveRestore  bool
	engineVersion, engineState string
	// engineAddr is the address with which the engine has joined a swarm.
	engineAddr netip.Addr
	addresses  []address
	// listeners describes the programs that listen on each TCP port.
	listeners map[string]string
	// routed means that there is an IPv4 default route.
	routed, managerUnreachable bool
	// skew is how far the host's clock is ahead of the caller's.
	skew time.Duration
}

type address struct {
	link string
	ip   netip.Addr
}

// Member reports whether the host's swarmd has the identity of a node.
func (h Host) Member() bool { return h.member }

// ParseSurvey reads the output of [SurveyScript], which has ended at now.
func ParseSurvey(output string, now time.Time) (Host, error) {
	h := Host{listeners: map[string]string{}}
	flags := map[string]*bool{
		"systemd": &h.systemd, "installed": &h.installed, "member": &h.member, "nft": &h.nft,
		"docker": &h.docker, "snap": &h.snap, "nftables-backend": &h.nftablesBackend, "routed": &h.routed, "unreachable": &h.managerUnreachable,
		"no-memory-limits": &h.NoMemoryLimits, "manager": &h.manager, "no-vxlan": &h.noVXLAN, "no-wireguard": &h.noWireGuard,
	}
	texts := map[string]*string{"hostname": &h.Name, "arch": &h.Arch, "mark": &h.mark, "version": &h.version}
	for line := range strings.Lines(output) {
		_, fact, _ := strings.Cut(strings.TrimSpace(line), "skep-fact ")
		name, value, _ := strings.Cut(fact, " ")
		switch words := strings.Fields(value); {
		case name == "end":
			return h, nil
		case flags[name] != nil:
			*flags[name] = true
		case texts[name] != nil:
			*texts[name] = value
		case name == "options":
			h.options = words
		case name == "listener" && len(words) > 0:
			h.listeners[portOf(words[0])] += value
		case name == "time":
			if seconds, err := strconv.ParseInt(value, 10, 64); err == nil {
				h.skew = time.Unix(seconds, 0).Sub(now)
			}
		case name == "system":
			h.debian = slices.Contains(words, "debian") || slices.Contains(words, "ubuntu")
		case name == "engine" && len(words) >= 3:
			words = append(words, "", "")
			h.engineVersion, h.liveRestore, h.engineState, h.EngineNodeID = words[0], words[1] == "true", words[2], words[3]
			h.engineAddr, _ = netip.ParseAddr(words[4])
		case name == "address" && len(words) == 2 && !madeByDocker(words[0]):
			text, _, _ := strings.Cut(words[1], "/")
			if ip, err := netip.ParseAddr(text); err == nil {
				h.addresses = append(h.addresses, address{words[0], ip})
			}
		}
	}
	return h, errors.New("the host did not run the checks: look at the ssh user's shell and forced command")
}

func madeByDocker(link string) bool {
	return strings.HasPrefix(link, "docker") || strings.HasPrefix(link, "br-") && len(link) == len("br-0123456789ab")
}

// candidates returns the addresses among which a user must choose. swarmd prefers IPv4.
func (h Host) candidates() []address {
	v4 := slices.DeleteFunc(slices.Clone(h.addresses), func(a address) bool { return !a.ip.Is4() })
	if len(v4) > 0 {
		return v4
	}
	return h.addresses
}
