package model

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
)

// ServiceWarnings describes the settings in a valid spec that will not have the intended effect.
// They are accepted because Docker accepts them. Clients show the warnings on create and update.
func ServiceWarnings(spec *api.ServiceSpec) []string {
	warnings := placementWarnings(spec.GetTask().GetPlacement())
	if restart := taskWithDefaults(spec.GetTask()).GetRestart(); !state.Scheduled(spec) {
		warnings = append(warnings, restartWarnings(restart)...)
	} else if restart.GetWindow().AsDuration() > 0 {
		warnings = append(warnings, "the restart window is ignored: a scheduled job counts the attempts of a whole run")
	}
	warnings = append(warnings, containerWarnings(spec.GetTask().GetContainer())...)
	warnings = append(warnings, labelWarnings(spec)...)
	if Job(spec) && spec.GetRollback() != nil {
		warnings = append(warnings, "the rollback config is ignored: jobs are rerun, not rolled back")
	}
	return warnings
}

// labelWarnings reports labels that look like Skep's settings but are misspelled or misplaced.
func labelWarnings(spec *api.ServiceSpec) []string {
	known := state.LabelsOn(state.OnService)
	var warnings []string
	for _, name := range slices.Sorted(maps.Keys(spec.GetAnnotations().GetLabels())) {
		if strings.HasPrefix(name, state.Prefix) && !slices.Contains(known, name) {
			warnings = append(warnings, fmt.Sprintf("label %.80q has no effect: Skep's service labels are %s", name, strings.Join(known, ", ")))
		}
	}
	for _, name := range known {
		if _, given := spec.GetTask().GetContainer().GetLabels()[name]; given {
			warnings = append(warnings, fmt.Sprintf("label %s has no effect on a container: set it with --label, or under deploy.labels in a stack file", name))
		}
	}
	hostPort := func(p *api.PortConfig) bool { return p.GetPublishMode() == api.PortConfig_HOST }
	exempt := Job(spec) || slices.ContainsFunc(spec.GetEndpoint().GetPorts(), hostPort)
	if delay, _ := state.StopDelay(spec); delay > 0 && exempt {
		warnings = append(warnings, "label "+state.StopDelayLabel+" has no effect on a job or a service with host ports")
	}
	return warnings
}

func containerWarnings(c *api.ContainerSpec) []string {
	var warnings []string
	for _, m := range c.GetMounts() {
		// A backslash or a colon suggests a Windows path, and a template may expand to an absolute one.
		if source := m.GetSource(); m.GetType() == api.Mount_BIND && !strings.HasPrefix(source, "/") && !strings.ContainsAny(source, `\:{`) {
			warnings = append(warnings, fmt.Sprintf("no task can start: the bind mount source %.200q is not an absolute path", source))
		}
	}
	for _, server := range c.GetDnsConfig().GetNameservers() {
		if _, err := netip.ParseAddr(server); err != nil {
			warnings = append(warnings, fmt.Sprintf("DNS server %.80q cannot be used: it is not an IP address", server))
		}
	}
	return warnings
}

func restartWarnings(p *api.RestartPolicy) []string {
	window, delay := p.GetWindow().AsDuration(), max(p.GetDelay().AsDuration(), minRestartDelay)
	if p.GetCondition() == api.RestartPolicy_NONE || window == 0 || float64(window) > float64(p.GetMaxAttempts())*float64(delay) {
		return nil
	}
	return []string{fmt.Sprintf("the restart limit can never be reached: %d attempt(s) with a delay of %s do not fit in the window of %s; "+
		"lengthen the window or omit it", p.GetMaxAttempts(), delay, window)}
}

func placementWarnings(p *api.Placement) []string {
	var warnings []string
	levels, truncated := Levels(p), false
	for _, preference := range p.GetPreferences() {
		if level, ok := levelOf(preference); !ok {
			warnings = append(warnings, fmt.Sprintf(
				"placement preference %.80q is ignored: tasks can only be spread over node.labels.NAME or engine.labels.NAME",
				preference.GetSpread().GetSpreadDescriptor()))
		} else if !slices.Contains(levels, level) {
			truncated = true
		}
	}
	if truncated {
		warnings = append(warnings, fmt.Sprintf("placement preferences after the first %d are ignored", maxLevels))
	}
	return warnings
}

// NetworkWarnings is like ServiceWarnings for a network.
func NetworkWarnings(spec *api.NetworkSpec) []string {
	driver := spec.GetDriverConfig().GetName()
	if driver == "" || driver == OverlayDriver || len(spec.GetIpam().GetConfigs()) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the subnet is ignored: each node chooses its own for a swarm-scoped %.80q network; "+
		"to set it, create a --config-only network on each node and use --config-from", driver)}
}

// SecretWarnings is like ServiceWarnings for a secret.
func SecretWarnings(spec *api.SecretSpec) []string {
	if spec.GetDriver() == nil || len(spec.GetData()) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the secret's data is ignored: driver %.80q provides its value", spec.GetDriver().GetName())}
}
