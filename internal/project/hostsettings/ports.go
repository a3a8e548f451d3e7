package hostsettings

import (
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/state"
)

// AddressPorts returns the ports that a task has on one address of its host, as ports in host mode. They conflict with
// the routing mesh as those do. It leaves out a port that the engine chooses.
func AddressPorts(task *api.TaskSpec) (ports []*api.PortConfig) {
	for _, p := range state.HostSettingsOf(task).Ports {
		published, err := strconv.ParseUint(p.Published, 10, 16)
		if err != nil {
			continue
		}
		protocol := api.PortConfig_Protocol(api.PortConfig_Protocol_value[strings.ToUpper(p.Protocol)])
		ports = append(ports, &api.PortConfig{
			Protocol: protocol, TargetPort: p.Target, PublishedPort: uint32(published), PublishMode: api.PortConfig_HOST,
		})
	}
	return ports
}
