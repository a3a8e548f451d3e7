package support

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/status"

	"skep/api"
	"skep/model"
)

// The first major version of Docker whose swarm agent applies each setting.
const (
	SecurityOptions = 25
	StartInterval   = 25
	Swap            = 29
)

// Major returns the major version of a node's engine, or 0.
func Major(n *api.Node) int {
	first, _, _ := strings.Cut(n.GetDescription().GetEngine().GetEngineVersion(), ".")
	major, _ := strconv.Atoi(first)
	return major
}

// Lacking returns the sorted hostnames of the engines that may get the task and predate the version.
func Lacking(version int, nodes []*api.Node, task *api.TaskSpec) []string {
	const oldestSwarm = 17 // a lower number is not a version of Docker
	var hosts []string
	for _, n := range nodes {
		major := Major(n)
		if major >= oldestSwarm && major < version && model.MeetsConstraints(n, task.GetPlacement()) {
			hosts = append(hosts, n.GetDescription().GetHostname())
		}
	}
	slices.Sort(hosts)
	return hosts
}

// SwapWarnings returns a warning if the task has swap settings that some of its nodes would ignore.
func SwapWarnings(ctx context.Context, control api.ControlClient, task *api.TaskSpec) []string {
	resources := task.GetResources()
	setsSwappiness := resources.GetMemorySwappiness() != nil && resources.GetMemorySwappiness().GetValue() >= 0
	if task.GetContainer() == nil || resources.GetSwapBytes() == nil && !setsSwappiness {
		return nil
	}
	list, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return []string{"could not check whether every node applies the swap settings: " + status.Convert(err).Message()}
	}
	// swarmd's own agent applies them through the engine's container API.
	hosts := Lacking(Swap, slices.DeleteFunc(slices.Clone(list.GetNodes()), model.RunsSwarmd), task)
	if len(hosts) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the swap settings have no effect on %.200s, because Docker before version %d ignores them "+
		"in a swarm: upgrade Docker, or constrain the service to other nodes", strings.Join(hosts, ", "), Swap)}
}
