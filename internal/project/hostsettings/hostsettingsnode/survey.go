package hostsettingsnode

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"skep/api/skep"
	"skep/internal/state"
)

func answerSurvey(ctx context.Context, docker *client.Client, survey *skep.HostSurvey) (*skep.NodeHostReply, error) {
	lacks, err := lacking(ctx, docker, survey.GetNeeds())
	reply := &skep.NodeHostReply{Lacking: lacks}
	if err == nil && len(survey.GetPorts()) > 0 {
		err = addPortHolders(ctx, docker, survey.Ports, reply)
	}
	if err != nil || len(survey.GetNetworks()) == 0 {
		return reply, err
	}
	reply.Networks, err = surveyNetworks(ctx, docker, survey.Networks)
	return reply, err
}

// lacking returns the needs that this machine does not meet, including any that it does not know.
func lacking(ctx context.Context, docker *client.Client, needs []string) (lacks []string, err error) {
	engine := sync.OnceValue(func() system.Info { // most surveys need only the file system
		var r client.SystemInfoResult
		r, err = docker.Info(ctx, client.InfoOptions{})
		return r.Info
	})
	var listErr error
	networks := sync.OnceValue(func() (listed []network.Summary) {
		listed, listErr = listNetworks(ctx, docker)
		return listed
	})
	var pingErr error
	apiVersion := sync.OnceValue(func() string {
		var r client.PingResult
		r, pingErr = docker.Ping(ctx, client.PingOptions{})
		return r.APIVersion
	})
	for _, need := range needs {
		if !meets(state.Need(need), engine, networks, apiVersion) {
			lacks = append(lacks, need)
		}
	}
	return lacks, errors.Join(err, listErr, pingErr)
}

func meets(need state.Need, engine func() system.Info, networks func() []network.Summary, apiVersion func() string) bool {
	if need == state.NeedDeviceUpdate {
		return versions.GreaterThanOrEqualTo(apiVersion(), deviceUpdateAPI)
	}
	if need == state.NeedUmask {
		return versions.GreaterThanOrEqualTo(apiVersion(), umaskAPI)
	}
	if cpus, ok := need.Name(state.NeedCPUs); ok {
		return containsCPUs(availableCPUs(), cpus) || !engine().CPUSet // the engine then discards the limit
	}
	if path, ok := need.Name(state.NeedBlockDevice); ok {
		return isBlockDevice(path)
	}
	if path, ok := need.Name(state.NeedDevice); ok {
		_, err := os.Stat(path)
		return err == nil
	}
	if name, ok := need.Name(state.NeedCDI); ok {
		return hasCDIDevice(engine(), name)
	}
	if driver, ok := need.Name(state.NeedDriver); ok {
		return hasToolkit(engine(), driver)
	}
	if name, ok := need.Name(state.NeedRuntime); ok {
		return hasRuntime(engine(), name)
	}
	if address, ok := need.Name(state.NeedAddress); ok {
		return hasAddress(address)
	}
	if name, ok := need.Name(state.NeedNetwork); ok {
		return slices.ContainsFunc(networks(), func(n network.Summary) bool { return n.Name == name && isLocal(n) })
	}
	if name, ok := need.Name(state.NeedInterface); ok {
		_, err := net.InterfaceByName(name)
		return err == nil
	}
	return slices.Contains([]state.Need{state.NeedSwarmd, state.NeedLocalNetworks, state.NeedUnconfinedPaths, state.NeedLimits}, need)
}

// hasCDIDevice looks for the kind of a device in the CDI specs if the engine lists no devices, as before Docker 28.2.
func hasCDIDevice(engine system.Info, name string) bool {
	if len(engine.DiscoveredDevices) > 0 {
		return slices.ContainsFunc(engine.DiscoveredDevices, func(d system.DeviceInfo) bool { return d.ID == name })
	}
	kind, _, _ := strings.Cut(name, "=")
	for _, dir := range engine.CDISpecDirs {
		files, _ := os.ReadDir(dir) // it need not exist
		for _, f := range files {
			if spec, _ := os.ReadFile(filepath.Join(dir, f.Name())); bytes.Contains(spec, []byte(kind)) {
				return true
			}
		}
	}
	return false
}

// hasToolkit reports whether the engine has what it needs for a driver of GPUs. Its API lists no drivers. It offers one
// if it finds the vendor's programs, whether or not they are also configured as a runtime.
func hasToolkit(engine system.Info, driver string) bool {
	vendor, _, _ := strings.Cut(driver, ".")
	hasSpec := slices.ContainsFunc(engine.DiscoveredDevices, func(d system.DeviceInfo) bool { return strings.HasPrefix(d.ID, vendor+".com/") })
	switch vendor {
	case state.AnyGPU:
		return hasToolkit(engine, "nvidia") || hasToolkit(engine, "amd")
	case "nvidia":
		return isInstalled("nvidia-container-runtime-hook") || isInstalled("nvidia-cdi-hook") || hasRuntime(engine, vendor)
	case "amd":
		return isInstalled("amd-container-runtime") || hasSpec
	}
	return false
}

// hasRuntime also accepts the name of an installed shim, such as io.containerd.kata.v2, which needs no configuration.
func hasRuntime(engine system.Info, name string) bool {
	if _, configured := engine.Runtimes[name]; configured {
		return true
	}
	parts := strings.Split(name, ".")
	return len(parts) > 2 && !strings.Contains(name, "/") && isInstalled("containerd-shim-"+strings.Join(parts[len(parts)-2:], "-"))
}

func isInstalled(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

func hasAddress(text string) bool {
	wanted, _ := netip.ParseAddr(text)
	own, _ := net.InterfaceAddrs() // without them, the task waits for the next survey
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr().Unmap() == wanted.Unmap().WithZone("")
	})
}
