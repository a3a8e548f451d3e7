package hostsettingsnode

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"skep/api/skep"
	"skep/internal/state"
)

// object is a part of the engine's JSON. Its fields pass through, even those that this release does not know.
type object map[string]any

// createBody returns the request for a container that is like the placeholder, but has the settings of x and some further mounts.
func createBody(inspected client.ContainerInspectResult, x *skep.ContainerExchange, files []mount.Mount, apiVersion string) ([]byte, error) {
	h, err := settingsOf(x)
	if err != nil {
		return nil, err
	}
	if (h.NetworkOf == "") != (x.NetworkOf == "") {
		return nil, errors.New("the container whose network it uses is gone")
	}
	var raw struct{ Config, HostConfig map[string]json.RawMessage }
	if err := json.Unmarshal(inspected.Raw, &raw); err != nil {
		return nil, err
	}
	placeholder, config, host := inspected.Container, objectOf(raw.Config), objectOf(raw.HostConfig)

	labels, sysctls := maps.Clone(placeholder.Config.Labels), maps.Clone(placeholder.HostConfig.Sysctls)
	labels[state.HostAppliedLabel] = x.TaskId
	// A container on a local network has some labels of Compose, and a fork of Watchtower aborts its whole run if two
	// replicas have them. In the spec, this label would restart the services that an earlier release has deployed.
	if labels[state.ComposeServiceLabel] != "" {
		labels[state.WatchtowerEnableLabel] = "false"
	}
	delete(sysctls, state.PlaceholderSysctl)
	config["Labels"] = labels
	host["Sysctls"] = sysctls

	var mounts []any
	_ = json.Unmarshal(raw.HostConfig["Mounts"], &mounts) // absent if there are none
	for _, m := range files {
		mounts = append(mounts, m)
	}
	host["Mounts"] = mounts

	// The engine has filled in these defaults, and would choose others for the new container.
	delete(host, "MaskedPaths")
	delete(host, "ReadonlyPaths")
	hasDefaultName := placeholder.Config.Hostname == fmt.Sprintf("%.12s", placeholder.ID)
	if hasDefaultName || h.UTS != "" {
		delete(config, "Hostname")
	}
	if len(placeholder.Config.Entrypoint) == 0 {
		config["Entrypoint"] = []string{""} // otherwise the engine restores the image's, which the service may have cleared
	}
	setHostSettings(host, h)
	if err := setContainerOptions(config, host, h.ContainerOptions, apiVersion); err != nil {
		return nil, err
	}
	if err := setLimits(host, x, placeholder.HostConfig.Memory); err != nil {
		return nil, err
	}
	if x.NetworkOf != "" {
		joinNetwork(config, host, x.NetworkOf)
	} else {
		if err := publish(config, host, placeholder.Config.ExposedPorts, h); err != nil {
			return nil, err
		}
		endpoints := endpointsOf(h, x)
		connect(config, host, endpoints)
		if err := setLegacyMAC(config, endpoints, apiVersion); err != nil {
			return nil, err
		}
	}
	config["HostConfig"] = host
	return json.Marshal(config)
}

func settingsOf(x *skep.ContainerExchange) (state.HostSettings, error) {
	h, err := state.ParseHostSettings(x.Settings)
	if err != nil {
		return h, fmt.Errorf("its swarmd cannot read the host settings, so upgrade it: %w", err)
	}
	return h, nil
}

func objectOf(fields map[string]json.RawMessage) object {
	o := object{}
	for name, value := range fields {
		o[name] = value
	}
	return o
}

// setHostSettings sets what Compose sets. The engine replaces an empty value with its default.
func setHostSettings(host object, h state.HostSettings) {
	var devices []container.DeviceMapping
	var requests []container.DeviceRequest
	var cdiNames []string
	for _, d := range h.Devices {
		if d.IsCDI() {
			cdiNames = append(cdiNames, d.Source)
			continue
		}
		devices = append(devices, container.DeviceMapping{PathOnHost: d.Source, PathInContainer: d.Target, CgroupPermissions: d.Permissions})
	}
	for _, r := range h.ReservedDevices {
		requests = append(requests, deviceRequest(r))
	}
	if len(cdiNames) > 0 {
		requests = append(requests, container.DeviceRequest{Driver: "cdi", DeviceIDs: cdiNames})
	}
	for _, r := range h.GPUs {
		r.Capabilities = slices.Concat(r.Capabilities, []string{"gpu"})
		requests = append(requests, deviceRequest(r))
	}
	maps.Copy(host, object{
		"Devices": devices, "DeviceRequests": requests, "DeviceCgroupRules": h.DeviceCgroupRules,
		"Runtime": h.Runtime, "Privileged": h.Privileged,
		"PidMode": h.PID, "IpcMode": h.IPC, "UTSMode": h.UTS, "UsernsMode": h.UsernsMode, "CgroupnsMode": h.Cgroup,
	})
	if h.UnconfinedPaths { // here, only an absent list gets the default
		host["MaskedPaths"] = []string{}
		host["ReadonlyPaths"] = []string{}
	}
}

func setContainerOptions(config, host object, o state.ContainerOptions, apiVersion string) error {
	if o.Umask != nil {
		if versions.LessThan(apiVersion, umaskAPI) {
			return fmt.Errorf("its node lacks %s", state.NeedUmask)
		}
		host["Umask"] = *o.Umask
	}
	if o.DomainName != "" {
		config["Domainname"] = o.DomainName
	}
	if len(o.StorageOptions) > 0 {
		host["StorageOpt"] = o.StorageOptions
	}
	if o.OOMKillDisable {
		host["OomKillDisable"] = true
	}
	return nil
}

func deviceRequest(r state.DeviceRequest) container.DeviceRequest {
	return container.DeviceRequest{
		Driver: r.Driver, Count: r.Count, DeviceIDs: r.IDs, Capabilities: [][]string{r.Capabilities}, Options: r.Options,
	}
}

// publish replaces the port bindings. An engine's agent keeps only one for each port of the container.
func publish(config, host object, exposedBefore network.PortSet, h state.HostSettings) error {
	exposed, bindings := network.PortSet{}, network.PortMap{}
	maps.Copy(exposed, exposedBefore)
	for _, entry := range h.Expose {
		ports, err := network.ParsePortRange(entry)
		if err != nil {
			return err
		}
		for port := range ports.All() {
			exposed[port] = struct{}{}
		}
	}
	for _, p := range h.Ports {
		port, err := network.ParsePort(fmt.Sprintf("%d/%s", p.Target, p.Protocol))
		if err != nil {
			return err
		}
		address, _ := netip.ParseAddr(p.Address) // without one, the port is open on all
		exposed[port] = struct{}{}
		bindings[port] = append(bindings[port], network.PortBinding{HostIP: address, HostPort: p.Published})
	}
	config["ExposedPorts"] = exposed
	host["PortBindings"] = bindings
	return nil
}

// connect gives the container its first endpoint, if it has any.
func connect(config, host object, endpoints []endpoint) {
	if len(endpoints) == 0 {
		return
	}
	first := endpoints[0]
	host["NetworkMode"] = first.network
	config["NetworkingConfig"] = network.NetworkingConfig{
		EndpointsConfig: map[string]*network.EndpointSettings{first.network: first.settings},
	}
}

func endpointSettings(e *skep.ContainerEndpoint) *network.EndpointSettings {
	v4, _ := netip.ParseAddr(e.Ipv4Address) // either may be empty
	v6, _ := netip.ParseAddr(e.Ipv6Address)
	return &network.EndpointSettings{
		NetworkID: e.NetworkId, Aliases: e.Aliases, DriverOpts: e.DriverOptions,
		IPAMConfig: &network.EndpointIPAMConfig{IPv4Address: v4, IPv6Address: v6},
	}
}

// joinNetwork puts the container into the network of another, which also decides its names and ports.
func joinNetwork(config, host object, owner string) {
	host["NetworkMode"] = "container:" + owner
	delete(config, "Hostname")
	delete(config, "ExposedPorts")
	delete(host, "PortBindings")
}
