package olderengine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	"skep/api"
	"skep/model"
)

// The first major version of Docker whose swarm agent applies each setting.
const (
	SecurityOptions = 25
	StartInterval   = 25
	bindOptions     = 25 // all but the propagation and bind-recursive=disabled
	OOMScore        = 27
	tmpfsOptions    = 27
	Swap            = 29
)

// The subpath of a volume arrived in a minor version.
const subpathMajor, subpathMinor = 26, 1

// MajorVersion returns the major version of a node's engine, or 0.
func MajorVersion(n *api.Node) int {
	major, _ := versionOf(n)
	return major
}

func versionOf(n *api.Node) (major, minor int) {
	_, _ = fmt.Sscanf(n.GetDescription().GetEngine().GetEngineVersion(), "%d.%d", &major, &minor) // what is missing stays 0
	return major, minor
}

// predates reports whether the engine of n is known to be older than a version.
func predates(n *api.Node, major, minor int) bool {
	const oldestSwarm = 17 // a lower number is not a version of Docker
	ownMajor, ownMinor := versionOf(n)
	return ownMajor >= oldestSwarm && slices.Compare([]int{ownMajor, ownMinor}, []int{major, minor}) < 0
}

// UpdatesDeviceLimits reports whether the engine of n can add the limits of single block devices to a created container.
func UpdatesDeviceLimits(n *api.Node) bool { return !predates(n, 29, 6) }

// IgnoresUmask reports whether the engine of n has no setting for a container's umask.
func IgnoresUmask(n *api.Node) bool { return predates(n, 29, 8) }

// Lacking returns the sorted hostnames of the engines that may get the task and predate the major version.
func Lacking(major int, nodes []*api.Node, task *api.TaskSpec) []string {
	return lacking(major, 0, nodes, task)
}

func lacking(major, minor int, nodes []*api.Node, task *api.TaskSpec) []string {
	var hosts []string
	for _, n := range nodes {
		if predates(n, major, minor) && model.MeetsConstraints(n, task.GetPlacement()) {
			hosts = append(hosts, n.GetDescription().GetHostname())
		}
	}
	slices.Sort(hosts)
	return hosts
}

// setting is something that older agents drop, and that nothing can stand in for.
type setting struct {
	// effect is the start of a sentence that goes on with the nodes.
	effect       string
	major, minor int
}

func subpath() setting {
	return setting{"a mount with a subpath gets the whole volume", subpathMajor, subpathMinor}
}

// warning returns "" if all engines that may get the task apply s.
func (s setting) warning(engines []*api.Node, task *api.TaskSpec) string {
	hosts := lacking(s.major, s.minor, engines, task)
	if len(hosts) == 0 {
		return ""
	}
	return fmt.Sprintf("%s on %.200s, because Docker before version %s ignores that in a swarm: upgrade Docker, "+
		"or constrain the service to other nodes", s.effect, strings.Join(hosts, ", "), strings.TrimSuffix(fmt.Sprintf("%d.%d", s.major, s.minor), ".0"))
}

// settingsOf returns those that a task uses.
func settingsOf(task *api.TaskSpec) (used []setting) {
	c, resources := task.GetContainer(), task.GetResources()
	if c == nil {
		return nil
	}
	setsSwappiness := resources.GetMemorySwappiness() != nil && resources.GetMemorySwappiness().GetValue() >= 0
	if resources.GetSwapBytes() != nil || setsSwappiness {
		used = append(used, setting{"the swap settings have no effect", Swap, 0})
	}
	if HasSecurityOptions(c) {
		used = append(used, setting{"no-new-privileges, seccomp and apparmor have no effect", SecurityOptions, 0})
	}
	if slices.ContainsFunc(c.Mounts, hasRecentBindOptions) {
		used = append(used, setting{"the options that create a bind mount's source or make it recursively read-only have no effect", bindOptions, 0})
	}
	if slices.ContainsFunc(c.Mounts, hasSubpath) {
		used = append(used, subpath())
	}
	return used
}

// HasSecurityOptions reports whether c has any of the [SecurityOptions].
func HasSecurityOptions(c *api.ContainerSpec) bool {
	p := c.GetPrivileges()
	return p.GetNoNewPrivileges() || p.GetSeccomp() != nil || p.GetApparmor() != nil
}

func hasRecentBindOptions(m *api.Mount) bool {
	return m.GetBindOptions().GetCreatemountpoint() || m.GetBindOptions().GetReadonlyforcerecursive()
}

func hasSubpath(m *api.Mount) bool { return m.GetVolumeOptions().GetSubpath() != "" }

// IgnoresSubpath reports whether n would give the task a whole volume for a subpath.
func IgnoresSubpath(n *api.Node, task *api.TaskSpec) bool {
	hasOlderAgent := !model.RunsSwarmd(n) && predates(n, subpathMajor, subpathMinor)
	return hasOlderAgent && slices.ContainsFunc(task.GetContainer().GetMounts(), hasSubpath)
}

// SubpathWarning returns "" unless one of some engines could get the task, and would mount a whole volume for a subpath.
func SubpathWarning(engines []*api.Node, task *api.TaskSpec) string {
	if !slices.ContainsFunc(task.GetContainer().GetMounts(), hasSubpath) {
		return ""
	}
	return subpath().warning(engines, task)
}

// Warnings names the settings of a task that some of its nodes would ignore.
func Warnings(ctx context.Context, control api.ControlClient, task *api.TaskSpec) (warnings []string) {
	used := settingsOf(task)
	if len(used) == 0 {
		return nil
	}
	list, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return []string{"could not check whether every node applies the service's settings: " + status.Convert(err).Message()}
	}
	// swarmd's own agent applies them through the engine's container API.
	engines := slices.DeleteFunc(slices.Clone(list.GetNodes()), model.RunsSwarmd)
	for _, s := range used {
		if warning := s.warning(engines, task); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}
