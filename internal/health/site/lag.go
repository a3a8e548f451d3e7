package site

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/workload/stopdelay"
	"skep/store"
)

const (
	// Traefik's defaults for providers.swarm.refreshSeconds and providers.providersThrottleDuration.
	defaultRefresh, defaultThrottle = 15 * time.Second, 2 * time.Second
	// lagMargin covers a slow poll.
	lagMargin = 3 * time.Second
	// maxInterval keeps a mistyped option from blocking every update.
	maxInterval = 5 * time.Minute
)

// ProxyLag returns how long the slowest Traefik in the swarm may take to notice that a task has come or gone.
func ProxyLag(s *store.Snapshot) time.Duration {
	var slowest time.Duration
	for svc := range s.Services.All() {
		if !RunsTraefik(svc.GetSpec().GetTask()) {
			continue
		}
		for _, t := range RunningTasks(s, svc) {
			slowest = max(slowest, lagOf(t.GetSpec()))
		}
	}
	return cmp.Or(slowest, stopdelay.BehindTraefik)
}

func lagOf(spec *api.TaskSpec) time.Duration {
	c := spec.GetContainer()
	// Traefik reads only the first source that it finds: a file, its arguments, or its environment.
	withoutEnv := &api.ContainerSpec{Command: c.GetCommand(), Args: c.GetArgs()}
	options := optionsOf(&api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: withoutEnv}})
	if len(options) == 0 {
		options = optionsOf(spec)
	}
	if options["configfile"] != "" || mayMountConfigFile(c) {
		return stopdelay.BehindTraefik
	}
	refresh := cmp.Or(options["providers.swarm.refreshseconds"], options["providers.docker.swarmmoderefreshseconds"])
	lag := intervalOf(refresh, defaultRefresh) + intervalOf(options["providers.providersthrottleduration"], defaultThrottle) + lagMargin
	if !slices.ContainsFunc(c.GetMounts(), func(m *api.Mount) bool { return path.Base(m.GetSource()) == "docker.sock" }) {
		return min(lag, stopdelay.BehindTraefik) // without the socket's grant, any user could slow down other stacks
	}
	return lag
}

// intervalOf reads a duration, or a number of seconds.
func intervalOf(text string, fallback time.Duration) time.Duration {
	for _, unit := range []string{"", "s"} {
		if d, err := time.ParseDuration(text + unit); err == nil && d >= 0 {
			return min(d, maxInterval)
		}
	}
	return fallback
}

// mayMountConfigFile reports whether a container gets a file or folder at a path where Traefik looks for its options.
func mayMountConfigFile(c *api.ContainerSpec) bool {
	var targets []string
	for _, m := range c.GetMounts() {
		targets = append(targets, m.GetTarget())
	}
	for _, config := range c.GetConfigs() {
		targets = append(targets, config.GetFile().GetName())
	}
	for _, secret := range c.GetSecrets() {
		targets = append(targets, secret.GetFile().GetName())
	}
	return slices.ContainsFunc(targets, func(target string) bool {
		return path.Clean(target) == "/etc/traefik" || strings.HasPrefix(path.Base(target), "traefik.")
	})
}
