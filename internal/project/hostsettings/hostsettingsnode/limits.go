package hostsettingsnode

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/blkiodev"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"skep/api/skep"
	"skep/internal/state"
)

// An engine with an earlier API than these ignores the setting in silence.
const (
	deviceUpdateAPI = "1.55"
	umaskAPI        = "1.56"
)

// applyLimits gives the container that an engine's agent has created its limits. As under Compose, the engine discards
// those that its kernel lacks.
func applyLimits(ctx context.Context, docker *client.Client, r *skep.ContainerLimits) error {
	limits, err := parseLimits(r.Limits)
	if err != nil {
		return refusal{err}
	}
	c, err := inspect(ctx, docker, r.Name)
	if err != nil {
		return err
	}
	if limits.NamesDevices() && versions.LessThan(docker.ClientVersion(), deviceUpdateAPI) {
		return refusal{fmt.Errorf("its node lacks %s", state.NeedDeviceUpdate)}
	}
	resources := resourcesOf(limits, c.HostConfig.Memory)
	_, err = docker.ContainerUpdate(ctx, c.ID, client.ContainerUpdateOptions{Resources: &resources})
	if errdefs.IsNotFound(err) {
		return errGone
	}
	if errdefs.IsInvalidArgument(err) || errdefs.IsConflict(err) || errdefs.IsPermissionDenied(err) {
		return refusal{fmt.Errorf("apply its limits: %w", err)}
	}
	return err
}

func parseLimits(text string) (state.Limits, error) {
	limits, err := state.ParseLimits(text)
	if err != nil {
		return limits, fmt.Errorf("its swarmd cannot read the limits, so upgrade it: %w", err)
	}
	return limits, nil
}

// resourcesOf returns limits in the engine's form, for a container with a memory limit, which may be 0.
func resourcesOf(l state.Limits, memory int64) container.Resources {
	r := container.Resources{
		CpusetCpus: l.CPUSet, CPUShares: l.CPUShares, CPUQuota: l.CPUQuota, CPUPeriod: l.CPUPeriod, BlkioWeight: l.BlockIO.Weight,
		BlkioDeviceReadBps: throttles(l.BlockIO.ReadBytes), BlkioDeviceReadIOps: throttles(l.BlockIO.ReadOps),
		BlkioDeviceWriteBps: throttles(l.BlockIO.WriteBytes), BlkioDeviceWriteIOps: throttles(l.BlockIO.WriteOps),
	}
	for _, w := range l.BlockIO.DeviceWeights {
		r.BlkioWeightDevice = append(r.BlkioWeightDevice, &blkiodev.WeightDevice{Path: w.Path, Weight: w.Weight})
	}
	// Only a request with both makes the engine check whether the kernel accounts for swap.
	if l.MemorySwap != 0 && memory > 0 {
		r.Memory, r.MemorySwap = memory, l.MemorySwap
	}
	return r
}

func throttles(rates []state.DeviceRate) (devices []*blkiodev.ThrottleDevice) {
	for _, r := range rates {
		devices = append(devices, &blkiodev.ThrottleDevice{Path: r.Path, Rate: uint64(r.Rate)})
	}
	return devices
}

// setLimits adds the limits of x to the request for a recreated container.
func setLimits(host object, x *skep.ContainerExchange, memory int64) error {
	if x.Limits == "" {
		return nil
	}
	limits, err := parseLimits(x.Limits)
	if err != nil {
		return err
	}
	r := resourcesOf(limits, memory)
	host["CpusetCpus"], host["CpuShares"] = r.CpusetCpus, r.CPUShares
	host["CpuQuota"], host["CpuPeriod"] = r.CPUQuota, r.CPUPeriod
	host["BlkioWeight"], host["BlkioWeightDevice"] = r.BlkioWeight, r.BlkioWeightDevice
	host["BlkioDeviceReadBps"], host["BlkioDeviceReadIOps"] = r.BlkioDeviceReadBps, r.BlkioDeviceReadIOps
	host["BlkioDeviceWriteBps"], host["BlkioDeviceWriteIOps"] = r.BlkioDeviceWriteBps, r.BlkioDeviceWriteIOps
	if r.MemorySwap != 0 {
		host["MemorySwap"] = r.MemorySwap
	}
	return nil
}

// availableCPUs returns the list against which an engine checks a cpuset, under either version of cgroups.
func availableCPUs() string {
	for _, file := range []string{"/sys/fs/cgroup/cpuset.cpus.effective", "/sys/fs/cgroup/cpuset/cpuset.cpus", "/sys/devices/system/cpu/online"} {
		if text, err := os.ReadFile(file); err == nil {
			return strings.TrimSpace(string(text))
		}
	}
	return ""
}

// containsCPUs reports whether a list of the kernel, which joins adjacent ranges, has all the wanted CPUs.
func containsCPUs(available, wanted string) bool {
	have, _ := state.ParseCPUs(available) // an invalid list has none
	want, err := state.ParseCPUs(wanted)
	isMissing := func(w state.CPURange) bool {
		return !slices.ContainsFunc(have, func(h state.CPURange) bool { return h.First <= w.First && w.Last <= h.Last })
	}
	return err == nil && !slices.ContainsFunc(want, isMissing)
}

func isBlockDevice(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().Type() == fs.ModeDevice
}
