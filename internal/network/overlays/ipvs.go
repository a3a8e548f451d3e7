package overlays

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	// ipvsFamily, ipvsVersion and ipvsGetInfo are IPVS_GENL_NAME, IPVS_GENL_VERSION and IPVS_CMD_GET_INFO of linux/ip_vs.h.
	ipvsFamily  = "IPVS"
	ipvsVersion = 1
	ipvsGetInfo = 15
	// modprobeTimeout limits how long the check delays the start of swarmd.
	modprobeTimeout = 10 * time.Second
)

// LacksIPVS reports whether the machine's engine certainly cannot use IPVS. It is false in any doubt.
//
// /proc/net/ip_vs does not tell: it is missing until the module is loaded, and then exists in every container. Nor does a
// socket option, which the kernel also accepts from an unprivileged container. So this uses netlink, as the engine does.
func LacksIPVS(ctx context.Context) bool {
	if os.Geteuid() != 0 {
		return false // the engine has rights that swarmd lacks
	}
	ctx, cancel := context.WithTimeout(ctx, modprobeTimeout)
	defer cancel()
	loadIPVS(ctx)
	return ctx.Err() == nil && isMissingOrRefused(ipvsFamily, ipvsGetInfo)
}

// loadIPVS ignores a failure, because a kernel that has the module built in needs no modprobe.
func loadIPVS(ctx context.Context) { _ = exec.CommandContext(ctx, findModprobe(), "ip_vs").Run() }

// findModprobe also finds the program if PATH lacks the system's folders, as after a plain su on Debian. The engine
// would load the module later, so it must not count as missing.
func findModprobe() string {
	if path, err := exec.LookPath("modprobe"); err == nil {
		return path
	}
	return "/sbin/modprobe"
}

// isMissingOrRefused sends a command without arguments to a family of generic netlink.
func isMissingOrRefused(familyName string, command uint8) bool {
	family, err := netlink.GenlFamilyGet(familyName)
	if err != nil {
		return errors.Is(err, unix.ENOENT)
	}
	request := nl.NewNetlinkRequest(int(family.ID), 0)
	request.AddData(&nl.Genlmsg{Command: command, Version: ipvsVersion})
	_, err = request.Execute(unix.NETLINK_GENERIC, 0)
	return errors.Is(err, unix.EPERM)
}
