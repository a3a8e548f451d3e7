package restic

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// lowerGroup gives a process group the lowest priority within swarmd's cgroup. Like [lowerProcess], it ignores
// failures, which are no reason to do without a backup.
//
// The group must not inherit that priority from a thread of swarmd. On a busy machine such a thread waits seconds for
// its turn, and the garbage collector makes all others wait for it, which costs a leader its role.
func lowerGroup(id int) {
	const niceness, ioWhoGroup, ioBestEffortLowest = 19, 2, 2<<13 | 7
	_ = unix.Setpriority(unix.PRIO_PGRP, id, niceness)
	_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, ioWhoGroup, uintptr(id), ioBestEffortLowest)
}

// lowerProcess has systemd move a process to a scope with a tenth of a container's share of CPU and disk. Niceness
// does not count between cgroups, and systemd gives each container its own.
func lowerProcess(ctx context.Context, pid int) {
	if os.Getenv("INVOCATION_ID") == "" { // swarmd is not a systemd service
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	id := strconv.Itoa(pid)
	_ = exec.CommandContext(ctx, "busctl", "call", "org.freedesktop.systemd1", "/org/freedesktop/systemd1",
		"org.freedesktop.systemd1.Manager", "StartTransientUnit", "ssa(sv)a(sa(sv))", "skep-restic-"+id+".scope", "fail",
		"4", "PIDs", "au", "1", id, "CPUWeight", "t", "10", "IOWeight", "t", "10", "CollectMode", "s", "inactive-or-failed",
		"0").Run()
}
