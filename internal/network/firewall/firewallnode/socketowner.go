package firewallnode

import (
	"fmt"
	"slices"

	"github.com/prometheus/procfs"
)

// SocketOwner returns the name of a process that has the socket open, or "". Processes
// that cannot be inspected are skipped.
func SocketOwner(inode uint64) string {
	processes, _ := procfs.AllProcs()
	for _, p := range processes {
		if targets, _ := p.FileDescriptorTargets(); slices.Contains(targets, fmt.Sprintf("socket:[%d]", inode)) {
			name, _ := p.Comm()
			return name
		}
	}
	return ""
}
