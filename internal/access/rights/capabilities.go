package rights

import (
	"slices"
	"strings"

	"skep/api/skep"
)

const (
	allCapabilities = "ALL"
	// defaultCapabilities are those that an engine gives every container that does not drop them.
	defaultCapabilities = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW " +
		"SETFCAP SETGID SETPCAP SETUID SYS_CHROOT"
	// rootCapabilities let a container read or change the host's files or kernel.
	rootCapabilities = allCapabilities + " BPF DAC_READ_SEARCH MAC_ADMIN MAC_OVERRIDE PERFMON SYS_ADMIN SYS_BOOT " +
		"SYS_MODULE SYS_RAWIO"
	otherCapabilities = "AUDIT_CONTROL AUDIT_READ BLOCK_SUSPEND CHECKPOINT_RESTORE IPC_LOCK IPC_OWNER LEASE " +
		"LINUX_IMMUTABLE NET_ADMIN NET_BROADCAST SYSLOG SYS_NICE SYS_PACCT SYS_PTRACE SYS_RESOURCE SYS_TIME " +
		"SYS_TTY_CONFIG WAKE_ALARM"
)

// CapabilityName returns the name of a Linux capability in upper case and without "CAP_".
func CapabilityName(name string) string { return strings.TrimPrefix(strings.ToUpper(name), "CAP_") }

func capabilityIn(name string, lists ...string) bool {
	return slices.Contains(strings.Fields(strings.Join(lists, " ")), CapabilityName(name))
}

// MayAddCapability reports whether g allows a capability. A default one needs no grant, so that a
// service can drop all and add back a few.
func MayAddCapability(g *skep.Grants, name string) bool {
	return capabilityIn(name, defaultCapabilities) || slices.ContainsFunc(g.GetCapabilities(), func(grant string) bool {
		granted := CapabilityName(grant)
		return granted == allCapabilities || granted == CapabilityName(name)
	})
}
