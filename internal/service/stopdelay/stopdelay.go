package stopdelay

import (
	"strconv"
	"strings"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// BehindTraefik is the default for a service that Traefik routes to, where its options are unknown. By default it lists
// tasks every 15 seconds and applies a change up to 2 seconds later.
const BehindTraefik = 20 * time.Second

// Of is [Behind] for a Traefik with its default options. Deadlines use it, so they count a delay that is derived from
// Traefik as [BehindTraefik], whatever its real length.
func Of(svc *api.Service) time.Duration { return Behind(svc, BehindTraefik) }

// Behind returns how long the managers wait between withdrawing a task of svc and telling its node, if Traefik needs
// proxyLag to drop a task. A process waits out its own stop delay on the node, so the managers add only what is missing.
func Behind(svc *api.Service, proxyLag time.Duration) time.Duration {
	spec := svc.GetSpec()
	delay, given := state.StopDelay(spec)
	if !given && RoutedByTraefik(spec.GetAnnotations().GetLabels()) {
		delay = proxyLag
	}
	if delay == 0 || model.Job(spec) {
		return 0
	}
	for _, port := range spec.GetEndpoint().GetPorts() {
		if port.GetPublishMode() == api.PortConfig_HOST {
			return 0 // the replacement needs the port
		}
	}
	process, _ := model.Process(spec.GetTask()) // nil for a container
	return max(delay-process.GetStopDelay().AsDuration(), 0)
}

// RoutedByTraefik reports whether service labels ask Traefik for a route. Traefik exposes services by
// default, so any of its labels counts unless traefik.enable is false.
func RoutedByTraefik(labels map[string]string) bool {
	routed := false
	for key, value := range labels {
		root, rest, _ := strings.Cut(key, ".")
		if !strings.EqualFold(root, "traefik") || rest == "" {
			continue
		}
		if strings.EqualFold(rest, "enable") {
			if enabled, _ := strconv.ParseBool(value); !enabled {
				return false
			}
		}
		routed = true
	}
	return routed
}

// Total returns how long a drain or rebalance of that many tasks of svc can spend on stop delays.
func Total(svc *api.Service, tasks int) time.Duration {
	rounds := uint64(1)
	if limit := model.MoveRules(svc).GetParallelism(); limit > 0 && tasks > 0 {
		rounds += uint64(tasks-1) / limit
	}
	const maxRounds = 10_000 // keeps the product from overflowing
	return Of(svc) * time.Duration(min(rounds, maxRounds))
}

// MoveDeadline returns how long a drain or rebalance of svc may take if it spends waits on stop delays.
// They count only against a deadline that the service sets.
func MoveDeadline(svc *api.Service, waits time.Duration) time.Duration {
	if state.MoveDeadline(svc.GetSpec()) > 0 {
		waits = 0
	}
	return model.MoveDeadline(svc) + waits
}

// StartDeadline is [model.StartDeadline], with the default extended by the stop delay: t may need the
// reservations that a withdrawn task of another slot holds.
func StartDeadline(svc *api.Service, t *api.Task) time.Duration {
	if state.UpdateDeadline(svc.GetSpec()) > 0 {
		return model.StartDeadline(svc, t)
	}
	return model.StartDeadline(svc, t) + Of(svc)
}
