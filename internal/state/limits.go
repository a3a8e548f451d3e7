package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"skep/api"
	"skep/internal/sys/version"
)

// LimitsRelease is the first release that knows [Limits] and the host settings in [ContainerOptions].
const LimitsRelease version.Release = 14

// Limits are the limits of a project's service for which a task spec has no field. Unlike [HostSettings], an engine can
// give them to the container that its agent has created. The names in JSON are those of Compose.
type Limits struct {
	CPUSet    string `json:"cpuset,omitempty"`
	CPUShares int64  `json:"cpu_shares,omitempty"`
	CPUQuota  int64  `json:"cpu_quota,omitempty"`
	CPUPeriod int64  `json:"cpu_period,omitempty"`
	// MemorySwap is the sum of memory and swap in bytes, or -1 for unlimited swap.
	MemorySwap int64   `json:"memswap_limit,omitempty"`
	BlockIO    BlockIO `json:"blkio_config,omitzero"`
}

// BlockIO limits the use of block devices.
type BlockIO struct {
	Weight        uint16         `json:"weight,omitempty"`
	DeviceWeights []DeviceWeight `json:"weight_device,omitempty"`
	ReadBytes     []DeviceRate   `json:"device_read_bps,omitempty"`
	ReadOps       []DeviceRate   `json:"device_read_iops,omitempty"`
	WriteBytes    []DeviceRate   `json:"device_write_bps,omitempty"`
	WriteOps      []DeviceRate   `json:"device_write_iops,omitempty"`
}

// DeviceWeight is a container's share of one block device.
type DeviceWeight struct {
	Path   string `json:"path"`
	Weight uint16 `json:"weight"`
}

// String formats w as "/dev/sda:200".
func (w DeviceWeight) String() string { return fmt.Sprintf("%s:%d", w.Path, w.Weight) }

// DeviceRate limits the bytes or the operations per second on one block device.
type DeviceRate struct {
	Path string `json:"path"`
	Rate int64  `json:"rate"`
}

// String formats r as "/dev/sda:1048576".
func (r DeviceRate) String() string { return fmt.Sprintf("%s:%d", r.Path, r.Rate) }

// The keys of [Limits] in a Compose file.
const (
	CPUSetKey        = "cpuset"
	CPUSharesKey     = "cpu_shares"
	CPUQuotaKey      = "cpu_quota"
	CPUPeriodKey     = "cpu_period"
	MemorySwapKey    = "memswap_limit"
	BlockWeightKey   = "blkio_config.weight"
	DeviceWeightsKey = "blkio_config.weight_device"
	readBytesKey     = "blkio_config.device_read_bps"
	readOpsKey       = "blkio_config.device_read_iops"
	writeBytesKey    = "blkio_config.device_write_bps"
	writeOpsKey      = "blkio_config.device_write_iops"
)

// String returns the value of LimitsLabel, which is "" if l has no limit.
func (l Limits) String() string {
	text, _ := json.Marshal(l) // it has only plain fields
	if string(text) == "{}" {
		return ""
	}
	return string(text)
}

// ParseLimits reads the result of [Limits.String]. It refuses the limits of a later release, because a task must not run
// without them.
func ParseLimits(text string) (l Limits, _ error) {
	if text == "" {
		return Limits{}, nil
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&l); err != nil {
		return Limits{}, err
	}
	return l, nil
}

// LimitsText returns the value of LimitsLabel.
func LimitsText(spec *api.TaskSpec) string { return spec.GetContainer().GetLabels()[LimitsLabel] }

// HasLimits reports whether swarmd has to give a task's container [Limits].
func HasLimits(spec *api.TaskSpec) bool { return LimitsText(spec) != "" }

// LimitsOf returns the limits of a stored spec, which may have none.
func LimitsOf(spec *api.TaskSpec) Limits {
	l, _ := ParseLimits(LimitsText(spec)) // the node refuses what is invalid
	return l
}

// SetLimits stores l in c, or removes the limits if l has none.
func SetLimits(c *api.ContainerSpec, l Limits) {
	labels := map[string]string{}
	maps.Copy(labels, c.Labels)
	delete(labels, LimitsLabel)
	if text := l.String(); text != "" {
		labels[LimitsLabel] = text
	}
	c.Labels = labels
}

// ByComposeKey returns the limits that l has as text.
func (l Limits) ByComposeKey() map[string]string {
	fields := map[string]string{CPUSetKey: l.CPUSet, DeviceWeightsKey: list(l.BlockIO.DeviceWeights)}
	for key, rates := range l.BlockIO.rates() {
		fields[key] = list(rates)
	}
	numbers := map[string]int64{
		CPUSharesKey: l.CPUShares, CPUQuotaKey: l.CPUQuota, CPUPeriodKey: l.CPUPeriod,
		MemorySwapKey: l.MemorySwap, BlockWeightKey: int64(l.BlockIO.Weight),
	}
	for key, n := range numbers {
		if n != 0 {
			fields[key] = strconv.FormatInt(n, 10)
		}
	}
	maps.DeleteFunc(fields, func(_, text string) bool { return text == "" })
	return fields
}

// Keys returns the keys of the limits that l has, sorted.
func (l Limits) Keys() []string { return slices.Sorted(maps.Keys(l.ByComposeKey())) }

// Has reports whether l has the limit with a key.
func (l Limits) Has(key string) bool { return l.ByComposeKey()[key] != "" }

// Remove removes the limit with a key.
func (l *Limits) Remove(key string) {
	switch key {
	case CPUSetKey:
		l.CPUSet = ""
	case CPUSharesKey:
		l.CPUShares = 0
	case CPUQuotaKey:
		l.CPUQuota = 0
	case CPUPeriodKey:
		l.CPUPeriod = 0
	case MemorySwapKey:
		l.MemorySwap = 0
	case BlockWeightKey:
		l.BlockIO.Weight = 0
	case DeviceWeightsKey:
		l.BlockIO.DeviceWeights = nil
	case readBytesKey:
		l.BlockIO.ReadBytes = nil
	case readOpsKey:
		l.BlockIO.ReadOps = nil
	case writeBytesKey:
		l.BlockIO.WriteBytes = nil
	case writeOpsKey:
		l.BlockIO.WriteOps = nil
	}
}

func (b BlockIO) rates() map[string][]DeviceRate {
	return map[string][]DeviceRate{readBytesKey: b.ReadBytes, readOpsKey: b.ReadOps, writeBytesKey: b.WriteBytes, writeOpsKey: b.WriteOps}
}

// devices returns the paths of the block devices that the limit with a key names.
func (b BlockIO) devices(key string) (paths []string) {
	for _, r := range b.rates()[key] {
		paths = append(paths, r.Path)
	}
	if key == DeviceWeightsKey {
		for _, w := range b.DeviceWeights {
			paths = append(paths, w.Path)
		}
	}
	return paths
}

// NamesDevices reports whether l has a limit for a single block device.
func (l Limits) NamesDevices() bool {
	return slices.ContainsFunc(l.Keys(), func(key string) bool { return len(l.BlockIO.devices(key)) > 0 })
}

// NeedsOfKey returns what a machine must have for the limit with a key. recreated says that the task has host settings.
func (l Limits) NeedsOfKey(key string, recreated bool) []Need {
	needs := []Need{NeedSwarmd, NeedLimits}
	if key == CPUSetKey {
		needs = append(needs, Need(NeedCPUs+l.CPUSet))
	}
	devices := l.BlockIO.devices(key)
	if len(devices) > 0 && !recreated {
		needs = append(needs, NeedDeviceUpdate)
	}
	for _, device := range devices {
		needs = append(needs, Need(NeedBlockDevice+device))
	}
	return needs
}

// The weights of a container without [Limits].
const (
	defaultCPUShares   = 1024
	defaultBlockWeight = 100 // under cgroup v2; that of v1 is higher
)

// RaisedWeights returns the keys of the weights in l that are above the default, and above those of all the allowed limits.
func (l Limits) RaisedWeights(allowed ...Limits) (keys []string) {
	ceilings := map[string]int64{CPUSharesKey: defaultCPUShares, BlockWeightKey: defaultBlockWeight, DeviceWeightsKey: defaultBlockWeight}
	for _, other := range allowed {
		for key, weight := range other.weights() {
			ceilings[key] = max(ceilings[key], weight)
		}
	}
	for key, weight := range l.weights() {
		if weight > ceilings[key] {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// weights returns the highest weight under each key.
func (l Limits) weights() map[string]int64 {
	weights := map[string]int64{CPUSharesKey: l.CPUShares, BlockWeightKey: int64(l.BlockIO.Weight)}
	for _, w := range l.BlockIO.DeviceWeights {
		weights[DeviceWeightsKey] = max(weights[DeviceWeightsKey], int64(w.Weight))
	}
	return weights
}

// Fault says why an engine would reject the limit with a key, or returns "". own has the limits of the task spec. The
// result continues a sentence about the key.
func (l Limits) Fault(key string, own *api.Resources) string {
	const minMicroseconds, maxPeriod = 1000, 1_000_000
	const conflictsWithCPUs = "conflicts with cpus, which sets both the quota and the period; keep one of them"
	switch key {
	case CPUSetKey:
		if _, err := ParseCPUs(l.CPUSet); err != nil {
			return fmt.Sprintf("is %.80q; list the numbers of CPUs without spaces, such as \"0-3\" or \"0,2\"", l.CPUSet)
		}
	case CPUSharesKey:
		if l.CPUShares < 0 {
			return "is negative; choose a weight such as 512, which is half the default"
		}
	case CPUQuotaKey:
		if l.CPUQuota < minMicroseconds && l.CPUQuota != -1 {
			return "is in microseconds, and must be at least 1000, or -1 for no limit"
		}
		if l.CPUQuota > 0 && own.GetNanoCpus() > 0 {
			return conflictsWithCPUs
		}
	case CPUPeriodKey:
		if l.CPUPeriod < minMicroseconds || l.CPUPeriod > maxPeriod {
			return "is in microseconds, and must be between 1000 and 1000000"
		}
		if own.GetNanoCpus() > 0 {
			return conflictsWithCPUs
		}
	case MemorySwapKey:
		return swapFault(l.MemorySwap, own.GetMemoryBytes())
	default:
		return l.BlockIO.fault(key)
	}
	return ""
}

func swapFault(total, memory int64) string {
	switch {
	case total == -1:
		return ""
	case memory == 0:
		return "needs a memory limit; set mem_limit too"
	case total < memory:
		return "counts memory and swap together, and must be at least the memory limit, or -1 for unlimited swap"
	}
	return ""
}

func (b BlockIO) fault(key string) string {
	isInvalid := func(weight uint16) bool { return weight < 10 || weight > 1000 }
	if key == BlockWeightKey && isInvalid(b.Weight) {
		return "must be between 10 and 1000"
	}
	if key == DeviceWeightsKey && slices.ContainsFunc(b.DeviceWeights, func(w DeviceWeight) bool { return isInvalid(w.Weight) }) {
		return "needs a weight between 10 and 1000 for each device"
	}
	if slices.ContainsFunc(b.rates()[key], func(r DeviceRate) bool { return r.Rate < 0 }) {
		return "has a negative rate; remove the entry for no limit"
	}
	for _, device := range b.devices(key) {
		if !strings.HasPrefix(path.Clean(device), "/dev/") || strings.ContainsFunc(device, unicode.IsControl) {
			return fmt.Sprintf("has the path %.80q; name a block device, such as /dev/sda", device)
		}
	}
	return ""
}

// CheckLimits validates the limits of a service.
func CheckLimits(spec *api.ServiceSpec) error {
	l, err := ParseLimits(LimitsText(spec.GetTask()))
	if err != nil {
		return fmt.Errorf("label %s is invalid: %w", LimitsLabel, err)
	}
	for _, key := range l.Keys() {
		if fault := l.Fault(key, spec.GetTask().GetResources().GetLimits()); fault != "" {
			return fmt.Errorf("its %s %s", key, fault)
		}
	}
	return nil
}

// CPURange is a range of CPU numbers, including both ends.
type CPURange struct{ First, Last uint64 }

// ParseCPUs reads a list such as "0-3,6".
func ParseCPUs(text string) (ranges []CPURange, _ error) {
	for part := range strings.SplitSeq(text, ",") {
		firstText, lastText, isRange := strings.Cut(part, "-")
		if !isRange {
			lastText = firstText
		}
		first, firstErr := strconv.ParseUint(firstText, 10, 16)
		last, lastErr := strconv.ParseUint(lastText, 10, 16)
		if firstErr != nil || lastErr != nil || first > last {
			return nil, fmt.Errorf("%.80q is no range of CPUs", part)
		}
		ranges = append(ranges, CPURange{First: first, Last: last})
	}
	return ranges, nil
}
