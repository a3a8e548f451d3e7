package docker

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/api"
	"skep/model"
	"skep/model/template"
)

// Container labels that Docker Swarm sets and that tools rely on.
const (
	labelNode   = "com.docker.swarm.node.id"
	labelTaskID = "com.docker.swarm.task.id"
)

// check rejects tasks that this executor can never run.
func check(task *api.Task) error {
	spec := task.GetSpec().GetContainer()
	if spec == nil {
		return fmt.Errorf("unsupported runtime %s: this node runs containers only; use a node with a matching --executor", model.RuntimeOf(task.GetSpec()))
	}
	if spec.GetImage() == "" {
		return fmt.Errorf("the container has no image; specify one, such as nginx:1.27")
	}
	networks := task.GetNetworks()
	for _, a := range networks {
		if _, ok := a.GetNetwork().GetSpec().GetAnnotations().GetLabels()[model.PredefinedLabel]; !ok {
			return fmt.Errorf("network %s is only available on Docker Engines that joined the swarm themselves; place the task on such a node, or use the bridge or host network", a.GetNetwork().GetSpec().GetAnnotations().GetName())
		}
	}
	if len(networks) > 1 {
		return fmt.Errorf("the task is attached to %d node-local networks, but only one is allowed; choose bridge or host", len(networks))
	}
	return nil
}

// request builds the container create request. spec is the expanded container spec.
func request(task *api.Task, spec *api.ContainerSpec, data template.Data) (client.ContainerCreateOptions, error) {
	config := &container.Config{
		Image:       spec.GetImage(),
		Entrypoint:  spec.GetCommand(),
		Cmd:         spec.GetArgs(),
		Env:         slices.Concat(spec.GetEnv(), genericResourceEnv(task.GetAssignedGenericResources())),
		Hostname:    spec.GetHostname(),
		WorkingDir:  spec.GetDir(),
		User:        spec.GetUser(),
		Tty:         spec.GetTty(),
		OpenStdin:   spec.GetOpenStdin(),
		StopSignal:  spec.GetStopSignal(),
		Labels:      labels(task, data),
		Healthcheck: health(spec.GetHealthcheck()),
	}
	if spec.GetStopGracePeriod() != nil {
		config.StopTimeout = graceSeconds(spec) // used when the engine itself shuts down
	}
	hostMounts, err := mounts(spec.GetMounts())
	if err != nil {
		return client.ContainerCreateOptions{}, err
	}
	host := &container.HostConfig{
		Resources:      resources(spec, task.GetSpec().GetResources()),
		CapAdd:         spec.GetCapabilityAdd(),
		CapDrop:        spec.GetCapabilityDrop(),
		GroupAdd:       spec.GetGroups(),
		ReadonlyRootfs: spec.GetReadOnly(),
		Sysctls:        spec.GetSysctls(),
		OomScoreAdj:    int(spec.GetOomScoreAdj()),
		ExtraHosts:     hosts(spec.GetHosts()),
		DNSSearch:      spec.GetDnsConfig().GetSearch(),
		DNSOptions:     spec.GetDnsConfig().GetOptions(),
		SecurityOpt:    security(spec.GetPrivileges()),
		Mounts:         hostMounts,
	}
	if spec.GetInit() != nil {
		run := spec.GetInit().GetValue()
		host.Init = &run
	}
	if i := spec.GetIsolation(); i != api.ContainerSpec_ISOLATION_DEFAULT {
		host.Isolation = container.Isolation(strings.ToLower(strings.TrimPrefix(i.String(), "ISOLATION_")))
	}
	if driver := task.GetLogDriver(); driver != nil {
		host.LogConfig = container.LogConfig{Type: driver.GetName(), Config: driver.GetOptions()}
	}
	for _, a := range task.GetNetworks() {
		host.NetworkMode = container.NetworkMode(a.GetNetwork().GetSpec().GetAnnotations().GetName())
	}
	for _, text := range spec.GetDnsConfig().GetNameservers() {
		server, err := netip.ParseAddr(text)
		if err != nil {
			return client.ContainerCreateOptions{}, fmt.Errorf("name server %q is not an IP address, such as 10.1.0.1", text)
		}
		host.DNS = append(host.DNS, server)
	}
	config.ExposedPorts, host.PortBindings = portBindings(model.HostPorts(task))
	return client.ContainerCreateOptions{Name: data.Task.Name, Config: config, HostConfig: host}, nil
}

// labels merges container, task and system labels, in increasing order of precedence.
func labels(task *api.Task, data template.Data) map[string]string {
	all := make(map[string]string)
	maps.Copy(all, task.GetSpec().GetContainer().GetLabels())
	maps.Copy(all, task.GetAnnotations().GetLabels())
	maps.Copy(all, map[string]string{
		"com.docker.swarm.task":         "",
		labelTaskID:                     task.GetId(),
		"com.docker.swarm.task.name":    data.Task.Name,
		labelNode:                       task.GetNodeId(),
		"com.docker.swarm.service.id":   task.GetServiceId(),
		"com.docker.swarm.service.name": task.GetServiceAnnotations().GetName(),
	})
	return all
}

// genericResourceEnv returns the DOCKER_RESOURCE_ variables for the assigned resources.
func genericResourceEnv(assigned []*api.GenericResource) []string {
	values := make(map[string][]string)
	for _, r := range assigned {
		if named := r.GetNamedResourceSpec(); named != nil {
			values[named.GetKind()] = append(values[named.GetKind()], named.GetValue())
		} else if discrete := r.GetDiscreteResourceSpec(); discrete != nil {
			values[discrete.GetKind()] = append(values[discrete.GetKind()], strconv.FormatInt(discrete.GetValue(), 10))
		}
	}
	var env []string
	for _, kind := range slices.Sorted(maps.Keys(values)) {
		env = append(env, "DOCKER_RESOURCE_"+strings.ToUpper(kind)+"="+strings.Join(values[kind], ","))
	}
	return env
}

func health(h *api.HealthConfig) *container.HealthConfig {
	if h == nil {
		return nil
	}
	return &container.HealthConfig{
		Test:          h.GetTest(),
		Interval:      h.GetInterval().AsDuration(),
		Timeout:       h.GetTimeout().AsDuration(),
		Retries:       int(h.GetRetries()),
		StartPeriod:   h.GetStartPeriod().AsDuration(),
		StartInterval: h.GetStartInterval().AsDuration(),
	}
}

const cpuPeriod = 100_000 // µs, the kernel's default

// resources converts the limits. The CPU limit is sent as a CFS quota because the engine rejects a
// NanoCPUs value above the node's CPU count.
func resources(spec *api.ContainerSpec, r *api.ResourceRequirements) container.Resources {
	out := container.Resources{Memory: r.GetLimits().GetMemoryBytes()}
	if cpus := r.GetLimits().GetNanoCpus(); cpus > 0 {
		out.CPUPeriod = cpuPeriod
		out.CPUQuota = max(cpus*cpuPeriod/1e9, 1000) // the kernel's minimum is 1 ms
	}
	if swap := r.GetSwapBytes(); swap != nil {
		out.MemorySwap = swap.GetValue() // -1 is no limit
		if swap.GetValue() >= 0 {
			out.MemorySwap += out.Memory
		}
	}
	if r.GetMemorySwappiness() != nil {
		swappiness := r.GetMemorySwappiness().GetValue()
		out.MemorySwappiness = &swappiness
	}
	if limit := spec.GetPidsLimit(); limit != 0 {
		out.PidsLimit = &limit
	}
	for _, u := range spec.GetUlimits() {
		out.Ulimits = append(out.Ulimits, &container.Ulimit{Name: u.GetName(), Soft: u.GetSoft(), Hard: u.GetHard()})
	}
	return out
}

// hosts converts /etc/hosts lines to the engine's "name:address" form.
func hosts(lines []string) []string {
	var out []string
	for _, line := range lines {
		if fields := strings.Fields(line); len(fields) > 0 {
			for _, name := range fields[1:] {
				out = append(out, name+":"+fields[0])
			}
		}
	}
	return out
}

// security converts privileges to security options. A credential spec stored in a config is
// handled by references.credentials.
func security(p *api.Privileges) []string {
	var options []string
	if p.GetNoNewPrivileges() {
		options = append(options, "no-new-privileges")
	}
	switch s := p.GetSeccomp(); s.GetMode() {
	case api.Privileges_SeccompOpts_UNCONFINED:
		options = append(options, "seccomp=unconfined")
	case api.Privileges_SeccompOpts_CUSTOM:
		options = append(options, "seccomp="+string(s.GetProfile()))
	}
	if p.GetApparmor().GetMode() == api.Privileges_AppArmorOpts_DISABLED {
		options = append(options, "apparmor=unconfined")
	}
	selinux := p.GetSelinuxContext()
	if selinux.GetDisable() {
		options = append(options, "label=disable")
	}
	for _, part := range []struct{ name, value string }{
		{"user", selinux.GetUser()}, {"role", selinux.GetRole()}, {"type", selinux.GetType()}, {"level", selinux.GetLevel()},
	} {
		if part.value != "" {
			options = append(options, "label="+part.name+":"+part.value)
		}
	}
	switch source := p.GetCredentialSpec().GetSource().(type) {
	case *api.Privileges_CredentialSpec_File:
		options = append(options, "credentialspec=file://"+source.File)
	case *api.Privileges_CredentialSpec_Registry:
		options = append(options, "credentialspec=registry://"+source.Registry)
	}
	return options
}

// portBindings is the equivalent of `docker run --publish`. The engine picks unset host ports.
func portBindings(ports []*api.PortConfig) (network.PortSet, network.PortMap) {
	exposed, bindings := make(network.PortSet), make(network.PortMap)
	for _, p := range ports {
		binding := network.PortBinding{}
		if p.GetPublishedPort() != 0 {
			binding.HostPort = strconv.FormatUint(uint64(p.GetPublishedPort()), 10)
		}
		inside := target(p)
		exposed[inside] = struct{}{}
		bindings[inside] = append(bindings[inside], binding)
	}
	return exposed, bindings
}

func target(p *api.PortConfig) network.Port {
	port, _ := network.PortFrom(uint16(p.GetTargetPort()), network.IPProtocol(strings.ToLower(p.GetProtocol().String())))
	return port
}

// withHostPorts returns ports with the host ports that the engine picked filled in.
func withHostPorts(ports []*api.PortConfig, bound network.PortMap) []*api.PortConfig {
	used := make(map[uint32]bool)
	for _, p := range ports {
		used[p.GetPublishedPort()] = true
	}
	out := make([]*api.PortConfig, len(ports))
	for i, p := range ports {
		out[i] = model.Shallow(p)
		for _, b := range bound[target(p)] {
			number, err := strconv.ParseUint(b.HostPort, 10, 16)
			if out[i].GetPublishedPort() == 0 && err == nil && !used[uint32(number)] {
				out[i].PublishedPort = uint32(number)
				used[out[i].PublishedPort] = true
			}
		}
	}
	return out
}
