package state

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"skep/api"
)

// HostSettings are the settings of a project's service for which a task spec has no field. Package hostsettings
// applies them. The names in JSON are those of Compose, where it has one.
type HostSettings struct {
	Devices           []Device        `json:"devices,omitempty"`
	DeviceCgroupRules []string        `json:"device_cgroup_rules,omitempty"`
	GPUs              []DeviceRequest `json:"gpus,omitempty"`
	ReservedDevices   []DeviceRequest `json:"reserved_devices,omitempty"`
	Runtime           string          `json:"runtime,omitempty"`
	Privileged        bool            `json:"privileged,omitempty"`
	PID               string          `json:"pid,omitempty"`
	IPC               string          `json:"ipc,omitempty"`
	UTS               string          `json:"uts,omitempty"`
	UsernsMode        string          `json:"userns_mode,omitempty"`
	Cgroup            string          `json:"cgroup,omitempty"`
	// UnconfinedPaths stands for [UnconfinedPathsOption].
	UnconfinedPaths bool `json:"unconfined_paths,omitempty"`
	// Ports holds those on one address of the host. The others are in the endpoint of the service.
	Ports []HostPort `json:"ports,omitempty"`
	// Networks holds the local networks. The swarm's networks are in the task spec.
	Networks []LocalNetwork `json:"networks,omitempty"`
	// Expose holds ports such as 80, 53/udp or 8000-8010, among which Traefik's docker provider chooses.
	Expose []string `json:"expose,omitempty"`

	ContainerOptions
	// DeviceLimits is set if the container is recreated for the [Limits] of single block devices. See [NeedDeviceUpdate].
	DeviceLimits bool `json:"device_limits,omitempty"`

	// NetworkOf is the name of the service whose network this one joins. That is the owner, and this is its client.
	NetworkOf string `json:"network_of,omitempty"`
	// AfterHealthy makes a client wait for the health check of its owner.
	AfterHealthy bool `json:"after_healthy,omitempty"`
	// SharesNetwork is set on an owner.
	SharesNetwork bool `json:"shares_network,omitempty"`
}

// UnconfinedPathsOption is the entry of security_opt with which no path in /proc and /sys is masked or made read-only.
const UnconfinedPathsOption = "systempaths=unconfined"

// Device is a device of the host, or the name of a CDI device.
type Device struct {
	Source      string `json:"source"`
	Target      string `json:"target"`
	Permissions string `json:"permissions"`
}

// String formats d as Compose's short syntax does.
func (d Device) String() string {
	if d.Target == d.Source && d.Permissions == "rwm" {
		return d.Source
	}
	return d.Source + ":" + d.Target + ":" + d.Permissions
}

// IsCDI reports whether d is a name such as nvidia.com/gpu=all.
func (d Device) IsCDI() bool { return !path.IsAbs(d.Source) && strings.Contains(d.Source, "=") }

// DeviceRequest asks a driver of the engine for devices. A Count of -1 means all.
type DeviceRequest struct {
	Driver       string            `json:"driver,omitempty"`
	Count        int               `json:"count,omitempty"`
	IDs          []string          `json:"device_ids,omitempty"`
	Capabilities []string          `json:"capabilities,omitempty"`
	Options      map[string]string `json:"options,omitempty"`
}

// String formats r as a mapping that YAML accepts.
func (r DeviceRequest) String() string {
	text, _ := json.Marshal(r) // it has only plain fields
	return strings.Replace(string(text), `"count":-1`, `"count":"all"`, 1)
}

// HostPort is a published port. Published is a number, a range, or empty for any free port.
type HostPort struct {
	Address   string `json:"host_ip,omitempty"`
	Published string `json:"published,omitempty"`
	Target    uint32 `json:"target"`
	Protocol  string `json:"protocol"`
}

// String formats p as "192.0.2.1:8080:80/tcp".
func (p HostPort) String() string {
	return fmt.Sprintf("%s:%d/%s", net.JoinHostPort(p.Address, p.Published), p.Target, p.Protocol)
}

// String returns the value of HostSettingsLabel, which is "" if h has no setting.
func (h HostSettings) String() string {
	text, _ := json.Marshal(h) // it has only plain fields
	if string(text) == "{}" {
		return ""
	}
	return string(text)
}

// ParseHostSettings reads the value of HostSettingsLabel. It refuses the settings of a later release, because a
// task must not run without them.
func ParseHostSettings(text string) (h HostSettings, _ error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&h); err != nil {
		return HostSettings{}, err
	}
	return h, h.Check()
}

var deviceRule = regexp.MustCompile(`^[abc] (\d+|\*):(\d+|\*) [rwm]{1,3}$`)

// Check validates the values that Skep itself interprets, or that the engine rejects only after the old task has stopped.
func (h HostSettings) Check() error {
	if h.Umask != nil && *h.Umask > MaxUmask {
		return errors.New("its umask " + UmaskFault)
	}
	for _, d := range h.Devices {
		if !d.IsCDI() && (!path.IsAbs(d.Source) || !path.IsAbs(d.Target)) {
			return fmt.Errorf("device %.80q needs absolute paths, such as /dev/dri, or a CDI name, such as nvidia.com/gpu=all", d.Source)
		}
		if d.Permissions == "" || strings.Trim(d.Permissions, "rwm") != "" {
			return fmt.Errorf("device %.80q has the permissions %.20q: use the letters r, w and m", d.Source, d.Permissions)
		}
	}
	for _, rule := range h.DeviceCgroupRules {
		if !deviceRule.MatchString(rule) {
			return fmt.Errorf("the device cgroup rule %.80q needs a type, two numbers and permissions, such as \"c 188:* rwm\"", rule)
		}
	}
	for _, p := range h.Ports {
		if _, err := netip.ParseAddr(p.Address); err != nil && p.Address != "" {
			return fmt.Errorf("the address %.80q of a port is not an IP address", p.Address)
		}
	}
	for _, n := range h.Networks {
		if err := n.check(); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(h.Needs(), func(n Need) bool { return strings.ContainsFunc(string(n), unicode.IsControl) }) {
		return errors.New("the name of a device, a driver, a runtime or a network has a control character")
	}
	return nil
}

// HasHostSettings reports whether a task needs swarmd to recreate its container.
func HasHostSettings(spec *api.TaskSpec) bool { return HostSettingsText(spec) != "" }

// OnlyExposes reports whether h has no other setting than Expose. A service has that if it needs the recreation only to
// get several host ports for one port of its container.
func (h HostSettings) OnlyExposes() bool {
	exposes := len(h.Expose) > 0
	h.Expose = nil
	return exposes && h.String() == ""
}

// HasPrivilegedSettings reports whether a task has host settings that only an admin may give it.
func HasPrivilegedSettings(spec *api.TaskSpec) bool {
	return HasHostSettings(spec) && !HostSettingsOf(spec).OnlyExposes()
}

// HostSettingsText returns the value of HostSettingsLabel.
func HostSettingsText(spec *api.TaskSpec) string {
	return spec.GetContainer().GetLabels()[HostSettingsLabel]
}

// HostSettingsOf returns the settings of a stored spec, which may have none.
func HostSettingsOf(spec *api.TaskSpec) (h HostSettings) {
	if HasHostSettings(spec) {
		h, _ = ParseHostSettings(HostSettingsText(spec)) // the node refuses what is invalid
	}
	return h
}

// PlaceholderSysctl accompanies HostSettingsLabel. No kernel has it, so the container that an engine creates from
// the spec cannot start, whichever manager leads. Only the recreation removes it.
const PlaceholderSysctl = "skep.needs-host-settings"

// SetHostSettings stores h in c, or removes the settings if h has none.
func SetHostSettings(c *api.ContainerSpec, h HostSettings) {
	labels, sysctls := map[string]string{}, map[string]string{}
	maps.Copy(labels, c.Labels)
	maps.Copy(sysctls, c.Sysctls)
	labels[HostSettingsLabel], sysctls[PlaceholderSysctl] = h.String(), "1"
	if h.String() == "" {
		delete(labels, HostSettingsLabel)
		delete(sysctls, PlaceholderSysctl)
	}
	c.Labels, c.Sysctls = labels, sysctls
}

// CheckHostSettings validates the host settings of a service, and what they imply for the rest of its spec.
func CheckHostSettings(spec *api.ServiceSpec) error {
	c := spec.GetTask().GetContainer()
	text, labelled := c.GetLabels()[HostSettingsLabel]
	if _, guarded := c.GetSysctls()[PlaceholderSysctl]; guarded != labelled {
		return fmt.Errorf("label %s and sysctl %s are reserved: set devices and the like in a Compose project, and deploy that",
			HostSettingsLabel, PlaceholderSysctl)
	}
	if !labelled {
		return nil
	}
	h, err := ParseHostSettings(text)
	if err != nil {
		return fmt.Errorf("label %s is invalid: %w", HostSettingsLabel, err)
	}
	switch endpoint := spec.GetEndpoint(); {
	case endpoint != nil && endpoint.Mode != api.EndpointSpec_DNSRR:
		return errors.New("a service with host settings has no virtual IP: keep the endpoint mode dnsrr")
	case h.NetworkOf != "" && len(endpoint.GetPorts()) > 0:
		return fmt.Errorf("the service uses the network of %.80s: publish the port there", h.NetworkOf)
	}
	return checkExclusiveAddresses(spec, h.Networks)
}

// NetworkGroup returns the name of the service whose network a service uses: that of its owner, or its own.
func NetworkGroup(spec *api.ServiceSpec) string {
	return cmp.Or(HostSettingsOf(spec.GetTask()).NetworkOf, spec.GetAnnotations().GetName())
}

// ByComposeKey returns the settings that h has as text, for plans and the audit log.
func (h HostSettings) ByComposeKey() map[string]string {
	fields := map[string]string{
		"devices": list(h.Devices), "device_cgroup_rules": list(h.DeviceCgroupRules),
		"gpus": list(h.GPUs), "deploy.resources.reservations.devices": list(h.ReservedDevices),
		"runtime": h.Runtime, "pid": h.PID, "ipc": h.IPC, "uts": h.UTS, "userns_mode": h.UsernsMode, "cgroup": h.Cgroup,
		"ports.host_ip": list(h.Ports), "expose": list(h.Expose),
	}
	for _, n := range h.Networks {
		n.addFields(fields)
	}
	maps.Copy(fields, h.fields())
	if h.DeviceLimits {
		fields["blkio_config"] = "host setting"
	}
	if h.Privileged {
		fields["privileged"] = "true"
	}
	if h.UnconfinedPaths {
		fields["security_opt.systempaths"] = "unconfined"
	}
	if h.NetworkOf != "" {
		fields["network_mode"] = "service:" + h.NetworkOf
	}
	if h.AfterHealthy {
		fields["depends_on."+h.NetworkOf] = "service_healthy"
	}
	if h.SharesNetwork {
		fields["network_mode.shared"] = "true"
	}
	maps.DeleteFunc(fields, func(_, text string) bool { return text == "" })
	return fields
}

func list[T any](items []T) string {
	if len(items) == 0 {
		return ""
	}
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = fmt.Sprint(item)
	}
	return "[" + strings.Join(texts, ", ") + "]"
}
