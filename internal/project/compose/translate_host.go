package compose

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api"
	"skep/internal/state"
)

// This file translates the settings that a task spec cannot hold.

// dropsHostSettings reports whether the user does without them. The flag is older than they are, and an upgrade must
// not give a container new rights.
func (t *translator) dropsHostSettings() bool {
	return t.options.IgnoreUnsupported && !t.options.KeepHostSettings
}

// takeHostSetting reports whether a service gets a setting that it uses.
func (s serviceTranslator) takeHostSetting(setting string, used bool) bool {
	if used && s.dropsHostSettings() {
		s.extras.droppedHostSettings = true
		s.note(setting, "ignored because of --ignore-unsupported; it works without that flag")
		return false
	}
	return used
}

// takeHostSettings must precede the translation of networks and ports, which add to its result.
func (s serviceTranslator) takeHostSettings() {
	h := &s.extras.host
	if s.takeHostSetting("devices", len(s.Devices) > 0) {
		for _, d := range s.Devices {
			if d.Permissions == "ro" { // written as for a volume; under Compose, the "o" has no effect
				d.Permissions = "r"
			}
			h.Devices = append(h.Devices, state.Device{Source: d.Source, Target: cmp.Or(d.Target, d.Source), Permissions: cmp.Or(d.Permissions, "rwm")})
		}
	}
	if s.takeHostSetting("device_cgroup_rules", len(s.DeviceCgroupRules) > 0) {
		h.DeviceCgroupRules = s.DeviceCgroupRules
	}
	if s.takeHostSetting("gpus", len(s.Gpus) > 0) {
		h.GPUs = deviceRequests(s.Gpus)
	}
	if reserved := s.Deploy.Resources.Reservations; reserved != nil {
		if s.takeHostSetting("deploy.resources.reservations.devices", len(reserved.Devices) > 0) {
			h.ReservedDevices = deviceRequests(reserved.Devices)
		}
		reserved.Devices = nil
	}
	h.Privileged = s.takeHostSetting("privileged", s.Privileged)
	s.Devices, s.DeviceCgroupRules, s.Gpus, s.Privileged = nil, nil, nil, false
	h.UnconfinedPaths = s.takeHostSetting("security_opt", slices.ContainsFunc(s.SecurityOpt, unconfinesPaths))
	s.SecurityOpt = slices.DeleteFunc(s.SecurityOpt, unconfinesPaths)

	take := func(setting string, used bool, from *string) (value string) {
		if s.takeHostSetting(setting, used) {
			value = *from
		}
		if used {
			*from = ""
		}
		return value
	}
	h.PID = take("pid", s.Pid == "host", &s.Pid)
	h.IPC = take("ipc", s.Ipc == "host", &s.Ipc)
	h.UTS = take("uts", s.Uts == "host", &s.Uts)
	h.UsernsMode = take("userns_mode", s.UserNSMode == "host", &s.UserNSMode)
	h.Cgroup = take("cgroup", s.Cgroup == "host", &s.Cgroup)
	h.Runtime = take("runtime", s.Runtime != "" && s.Runtime != "runc", &s.Runtime)
	if h.String() != "" { // these usual defaults are no reason for a recreation, but an engine may have others
		h.Cgroup = cmp.Or(h.Cgroup, take("cgroup", s.Cgroup != "", &s.Cgroup))
		h.Runtime = cmp.Or(h.Runtime, take("runtime", s.Runtime != "", &s.Runtime))
	}
	if h.IPC != "" {
		s.ShmSize = 0 // the container has the host's /dev/shm
	}
}

// unconfinesPaths accepts a colon for the equals sign, like the other security options.
func unconfinesPaths(option string) bool {
	return strings.Replace(option, ":", "=", 1) == state.UnconfinedPathsOption
}

func deviceRequests(written []spec.DeviceRequest) (requests []state.DeviceRequest) {
	for _, r := range written {
		requests = append(requests, state.DeviceRequest{
			Driver: r.Driver, Count: int(r.Count), IDs: r.IDs, Capabilities: r.Capabilities, Options: r.Options,
		})
	}
	return requests
}

// addAddressPort publishes a port on one address of the host. It appears only in the host settings, so that nothing
// can open it on the other addresses.
func (s serviceTranslator) addAddressPort(p spec.ServicePortConfig) {
	if !s.takeHostSetting("ports", true) {
		return
	}
	port := state.HostPort{Address: p.HostIP, Published: p.Published, Target: p.Target, Protocol: cmp.Or(p.Protocol, "tcp")}
	if address, err := netip.ParseAddr(strings.Trim(p.HostIP, "[]")); err == nil {
		port.Address = address.Unmap().String()
	}
	if !slices.Contains(s.extras.host.Ports, port) {
		s.extras.host.Ports = append(s.extras.host.Ports, port)
	}
}

// addHostSettings stores the settings in the spec of a service. Its container is no part of the routing mesh, and two
// of them could not have the same device or port.
func (s serviceBuilder) addHostSettings(service *api.ServiceSpec) {
	c, h := service.GetTask().GetContainer(), s.extras.host
	if _, written := c.GetLabels()[state.HostSettingsLabel]; written {
		s.failf(s.key+".labels", "the label %s is reserved; set devices and the like with their own keys, in a Compose project", state.HostSettingsLabel)
	}
	if _, written := c.GetLabels()[state.LimitsLabel]; written {
		s.failf(s.key+".labels", "the label %s is reserved; set cpuset and the like with their own keys, in a Compose project", state.LimitsLabel)
	}
	if h.String() == "" {
		return
	}
	if err := h.Check(); err != nil {
		s.failf(s.key, "%w", err)
	}
	state.SetHostSettings(c, h)
	service.Endpoint.Mode = api.EndpointSpec_DNSRR
	for _, p := range service.Endpoint.Ports {
		p.PublishMode = api.PortConfig_HOST
	}
	for setting, rules := range map[string]*api.UpdateConfig{"update_config": service.Update, "rollback_config": service.Rollback} {
		if rules.GetOrder() == api.UpdateConfig_START_FIRST {
			rules.Order = api.UpdateConfig_STOP_FIRST
			s.warnf(s.at(s.key+".deploy."+setting+".order"), "becomes stop-first, because the service %s", h.Cause())
		}
	}
}
