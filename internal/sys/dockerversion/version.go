package dockerversion

import (
	"fmt"
	"slices"
)

// oldestSwarm is the first major version with today's numbering. A lower number is not a version of Docker.
const oldestSwarm = 17

// compare orders a version such as "29.10.0-rc.1" and a release, and returns false if the version has no number.
func compare(version string, release ...int) (order int, known bool) {
	own := make([]int, 3)
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &own[0], &own[1], &own[2]) // what is missing stays 0
	return slices.Compare(own[:len(release)], release), own[0] >= oldestSwarm
}

func before(version string, release ...int) bool {
	order, known := compare(version, release...)
	return known && order < 0
}

func since(version string, release ...int) bool {
	order, known := compare(version, release...)
	return known && order >= 0
}

// NeedsAllAddressesInsecure reports whether the version is known to verify a registry unless all of its addresses are
// listed as insecure.
func NeedsAllAddressesInsecure(version string) bool { return since(version, 29, 8, 2) }

// ConfinesCopies reports whether the version is known to keep a container from redirecting "docker cp" to the host's files.
func ConfinesCopies(version string) bool { return since(version, 29, 5, 1) }

// AllowsNftables reports whether the version is known to support the nftables firewall backend in a swarm.
func AllowsNftables(version string) bool { return since(version, 29, 10) }

// CheckNftables returns an error if the version refuses swarm mode with the nftables backend. Its text continues "the engine ".
func CheckNftables(version string) error {
	if !before(version, 29, 10) {
		return nil
	}
	return fmt.Errorf("uses the nftables firewall backend, which a swarm can have from Docker 29.10, but is %s: "+
		`upgrade it, or set "firewall-backend" to "iptables" in /etc/docker/daemon.json and restart Docker`, version)
}

// MapsMeshPorts reports whether the version is known to publish the ports of the routing mesh as it does those of a
// container. It then counts the users of a port whatever their targets, and docker-proxy serves IPv6 clients.
func MapsMeshPorts(version string) bool { return since(version, 29, 8) }

// ClosesRetargetedPorts reports whether the version closes a port of the routing mesh when the last task with one of
// its targets stops. Earlier versions have a rule for each target.
func ClosesRetargetedPorts(version string) bool {
	return since(version, 29, 0) && !MapsMeshPorts(version)
}
