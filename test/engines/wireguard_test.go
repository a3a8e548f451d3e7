package engines

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// endWireGuard ends each wireguard-go that a swarmd of a script has started. It outlives that swarmd, and is in none of
// the hosts' PID namespaces. It has inherited the script's $WORK.
func endWireGuard(workDir string) {
	for _, dir := range must(filepath.Glob("/proc/[0-9]*")) {
		if name, _ := os.ReadFile(dir + "/comm"); !strings.HasPrefix(string(name), "wireguard") {
			continue
		}
		environment, _ := os.ReadFile(dir + "/environ")
		if slices.Contains(strings.Split(string(environment), "\x00"), "WORK="+workDir) {
			_ = syscall.Kill(must(strconv.Atoi(filepath.Base(dir))), syscall.SIGTERM) // it may have ended meanwhile
		}
	}
}

func kernelHasWireGuard() bool {
	return exec.Command("unshare", "--net", "ip", "link", "add", "trial", "type", "wireguard").Run() == nil
}
