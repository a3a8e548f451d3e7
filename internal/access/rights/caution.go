package rights

import (
	"path"
	"slices"
	"strings"
)

const (
	// revealingPaths hold keys, devices or the sockets of root's daemons, which a read-only mount does
	// not protect.
	revealingPaths = "/dev /etc/shadow /etc/ssh /proc /root/.ssh /run/containerd /run/docker /run/docker.sock " +
		"/run/skep/docker.sock /run/swarmd.sock /run/systemd /var/lib/containerd /var/lib/docker /var/lib/swarmd"
	// systemPaths hold programs and settings that root runs.
	systemPaths = "/bin /boot /etc /home /lib /lib64 /root /sbin /sys /usr /var/spool/cron"
)

// Caution says how a grant gives its user control of a node, or returns "". It knows only the usual paths.
func (g Grant) Caution() string {
	switch {
	case g.Kind == BindGrant && bindReachesRoot(g.Value), g.Kind == CapabilityGrant && capabilityIn(g.Value, rootCapabilities):
		return "amounts to root on every node"
	case g.Kind == NetworkGrant && g.Value == "host":
		return "opens the traffic and the loopback ports of every node, which can amount to root"
	}
	return ""
}

func bindReachesRoot(grant string) bool {
	source, readOnly := strings.CutSuffix(grant, readOnlySuffix)
	if within(source, "/var/run") { // a link to /run
		source = strings.TrimPrefix(source, "/var")
	}
	overlaps := func(dir string) bool { return within(source, dir) || within(dir, source) }
	if slices.ContainsFunc(strings.Fields(revealingPaths), overlaps) {
		return true
	}
	// Projects often live below a home directory, which holds the keys and start-up files.
	project := within(source, "/home") && strings.Count(source, "/") > 2 && !strings.Contains(source, "/.")
	return !readOnly && !project && slices.ContainsFunc(strings.Fields(systemPaths), overlaps)
}

// within reports whether name is dir or lies below it.
func within(name, dir string) bool {
	return dir == "/" || strings.HasPrefix(path.Clean(name)+"/", dir+"/")
}
