package state

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
)

// Need is something that a machine must have for a task with host settings or limits, such as "device /dev/fuse".
type Need string

// NeedSwarmd is met by every swarmd that answers a survey.
const NeedSwarmd Need = "an up-to-date swarmd with --engine"

// NeedLocalNetworks is met by a swarmd that knows local networks. That of release 0.9.0 lacks every need unknown to it.
const NeedLocalNetworks Need = "an upgrade of swarmd for local networks"

// NeedUnconfinedPaths is met by a swarmd that knows [UnconfinedPathsOption].
const NeedUnconfinedPaths Need = "an upgrade of swarmd for " + UnconfinedPathsOption

// NeedLimits is met by a swarmd that knows [Limits] and [ContainerOptions].
const NeedLimits Need = "an upgrade of swarmd for limits and container options"

// The needs that an engine meets by the version of its API.
const (
	// NeedDeviceUpdate is met by an engine that can add the limits of single block devices to a created container.
	NeedDeviceUpdate Need = "Docker 29.6 or later for the limits of a device"
	NeedUmask        Need = "Docker 29.8 or later for umask"
)

// The other needs consist of one of these and a name.
const (
	NeedDevice  = "device "
	NeedCDI     = "CDI device "
	NeedDriver  = "the container toolkit for "
	NeedRuntime = "runtime "
	NeedAddress = "address "

	NeedCPUs        = "the CPUs "
	NeedBlockDevice = "block device "

	NeedNetwork   = "network "
	NeedInterface = "the network interface "
)

// AnyGPU follows NeedDriver if a request names no driver.
const AnyGPU = "a GPU"

// Name returns what follows a kind of need, and false if n is of another kind.
func (n Need) Name(kind string) (string, bool) { return strings.CutPrefix(string(n), kind) }

// Needs returns the needs of h, sorted.
func (h HostSettings) Needs() []Need {
	needs := []Need{NeedSwarmd}
	add := func(kind, name string) { needs = append(needs, Need(kind+name)) }
	for _, d := range h.Devices {
		if d.IsCDI() {
			add(NeedCDI, d.Source)
		} else {
			add(NeedDevice, d.Source)
		}
	}
	for _, r := range slices.Concat(h.GPUs, h.ReservedDevices) {
		if r.Driver != "cdi" {
			add(NeedDriver, cmp.Or(r.Driver, AnyGPU))
			continue
		}
		for _, id := range r.IDs {
			add(NeedCDI, id)
		}
	}
	if h.Runtime != "" {
		add(NeedRuntime, h.Runtime)
	}
	if h.UnconfinedPaths {
		needs = append(needs, NeedUnconfinedPaths)
	}
	if len(h.OptionKeys()) > 0 || h.DeviceLimits {
		needs = append(needs, NeedLimits)
	}
	if h.Umask != nil {
		needs = append(needs, NeedUmask)
	}
	for _, p := range h.Ports {
		if p.Address != "::" { // it stands for every IPv6 address
			add(NeedAddress, p.Address)
		}
	}
	for _, n := range h.Networks {
		needs = append(needs, n.needs()...)
	}
	slices.Sort(needs)
	return slices.Compact(needs)
}

// NeedsOf returns the needs of a task, sorted, or nil if it has neither host settings nor limits.
func NeedsOf(spec *api.TaskSpec) []Need {
	if !PreparedBySwarmd(spec) {
		return nil
	}
	needs := HostSettingsOf(spec).Needs()
	if HasLimits(spec) {
		limits := LimitsOf(spec)
		for _, key := range limits.Keys() {
			needs = append(needs, limits.NeedsOfKey(key, HasHostSettings(spec))...)
		}
	}
	slices.Sort(needs)
	return slices.Compact(needs)
}

// NeedsText lists needs in a sentence.
func NeedsText(needs []Need) string { return joinNeeds(needs, " and ") }

func joinNeeds(needs []Need, separator string) string {
	texts := make([]string, len(needs))
	for i, n := range needs {
		texts[i] = string(n)
	}
	return strings.Join(texts, separator)
}

// NeedSet is a set of needs in the form of a node label.
type NeedSet string

// NeedSetOf returns the same set for any order of needs.
func NeedSetOf(needs []Need) NeedSet {
	return NeedSet(joinNeeds(slices.Compact(slices.Sorted(slices.Values(needs))), "\n"))
}

// All returns the needs in s.
func (s NeedSet) All() (needs []Need) {
	for line := range strings.Lines(string(s)) {
		needs = append(needs, Need(strings.TrimSuffix(line, "\n")))
	}
	return needs
}

// Has reports whether n is in s.
func (s NeedSet) Has(n Need) bool { return slices.Contains(s.All(), n) }
