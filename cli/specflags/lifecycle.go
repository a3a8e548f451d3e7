package specflags

import (
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/model"
)

func (d *Draft) restart() *api.RestartPolicy {
	if d.Spec.Task.Restart == nil {
		d.Spec.Task.Restart = &api.RestartPolicy{Condition: api.RestartPolicy_ANY}
	}
	return d.Spec.Task.Restart
}

func (f *Flags) lifecycle() {
	f.text("restart-condition", "Restart when `CONDITION` is met: any, on-failure or none (default any)", func(d *Draft, v string) error {
		condition, ok := map[string]api.RestartPolicy_RestartCondition{
			"any": api.RestartPolicy_ANY, "failure": api.RestartPolicy_ON_FAILURE, "on-failure": api.RestartPolicy_ON_FAILURE, "none": api.RestartPolicy_NONE}[v]
		if !ok {
			return fmt.Errorf("invalid condition %q: choose any, on-failure or none", v)
		}
		d.restart().Condition = condition
		return nil
	})
	f.duration("restart-delay", 5*time.Second, "`TIME` between restart attempts", func(d *Draft, v *durationpb.Duration) error { d.restart().Delay = v; return nil })
	f.number("restart-max-attempts", 0, "Give up after `N` restarts (0 for no limit)", func(d *Draft, v uint64) error { d.restart().MaxAttempts = v; return nil })
	f.duration("restart-window", 0, "`TIME` window in which restart attempts are counted (0 for no limit)", func(d *Draft, v *durationpb.Duration) error { d.restart().Window = v; return nil })
	f.updateConfig("update", func(d *Draft) **api.UpdateConfig { return &d.Spec.Update }, "pause, continue or rollback")
	f.updateConfig("rollback", func(d *Draft) **api.UpdateConfig { return &d.Spec.Rollback }, "pause or continue")
	f.text("stop-signal", "`SIGNAL` that stops a task (default SIGTERM)", onEither(
		func(p *skep.ProcessSpec, v string) { p.StopSignal = v }, func(c *api.ContainerSpec, v string) { c.StopSignal = v }))
	f.duration("stop-grace-period", 10*time.Second, "`TIME` to wait before force killing a task", onEither(
		func(p *skep.ProcessSpec, v *durationpb.Duration) { p.StopGrace = v }, func(c *api.ContainerSpec, v *durationpb.Duration) { c.StopGracePeriod = v }))
	f.duration("stop-delay", 0, "`TIME` to keep serving before the stop signal, so that load balancers can react", onProcess(func(p *skep.ProcessSpec, v *durationpb.Duration) error { p.StopDelay = v; return nil }))
	f.health()
}

func (f *Flags) updateConfig(name string, of func(*Draft) **api.UpdateConfig, actions string) {
	block := func(d *Draft) *api.UpdateConfig {
		if p := of(d); *p == nil {
			*p = &api.UpdateConfig{Parallelism: 1}
		}
		return *of(d)
	}
	f.number(name+"-parallelism", 1, "Replace up to `N` tasks at once during "+name+" (0 for all)", func(d *Draft, v uint64) error { block(d).Parallelism = v; return nil })
	f.duration(name+"-delay", 0, "`TIME` to wait between tasks during "+name, func(d *Draft, v *durationpb.Duration) error { block(d).Delay = v; return nil })
	f.duration(name+"-monitor", model.DefaultUpdateMonitor, "`TIME` to monitor each new task for failure during "+name, func(d *Draft, v *durationpb.Duration) error { block(d).Monitor = v; return nil })
	define(f, f.set.Float32(name+"-max-failure-ratio", 0, "Failure `RATIO` to tolerate during "+name+", 0 to 1"), name+"-max-failure-ratio",
		func(d *Draft, v float32) error { block(d).MaxFailureRatio = v; return nil })
	f.text(name+"-on-failure", "`ACTION` when "+name+" fails: "+actions, func(d *Draft, v string) error {
		action, ok := map[string]api.UpdateConfig_FailureAction{"pause": api.UpdateConfig_PAUSE, "continue": api.UpdateConfig_CONTINUE, "rollback": api.UpdateConfig_ROLLBACK}[v]
		if !ok || name == "rollback" && v == "rollback" {
			return fmt.Errorf("invalid action %q: choose %s", v, actions)
		}
		block(d).FailureAction = action
		return nil
	})
	f.text(name+"-order", "`ORDER` of "+name+": stop-first or start-first", func(d *Draft, v string) error {
		order, ok := map[string]api.UpdateConfig_UpdateOrder{"stop-first": api.UpdateConfig_STOP_FIRST, "start-first": api.UpdateConfig_START_FIRST}[v]
		if !ok {
			return fmt.Errorf("invalid order %q: choose stop-first or start-first", v)
		}
		block(d).Order = order
		return nil
	})
}

// health defines the health check flags. ContainerSpec has no HTTP or TCP probes, so those are for
// processes only.
func (f *Flags) health() {
	check := func(p *skep.ProcessSpec) *skep.HealthCheck { return command.OrNew(&p.Health) }
	config := func(c *api.ContainerSpec) *api.HealthConfig { return command.OrNew(&c.Healthcheck) }
	duration := func(name, usage string, process func(*skep.HealthCheck) **durationpb.Duration, container func(*api.HealthConfig) **durationpb.Duration) {
		f.duration(name, 0, usage, onEither(
			func(p *skep.ProcessSpec, v *durationpb.Duration) { *process(check(p)) = v },
			func(c *api.ContainerSpec, v *durationpb.Duration) { *container(config(c)) = v }))
	}
	f.text("health-cmd", "Shell command `CMD` that checks health", onEither(
		func(p *skep.ProcessSpec, v string) {
			check(p).Probe = &skep.HealthCheck_Command{Command: &skep.CommandProbe{Argv: []string{"/bin/sh", "-c", v}}}
		},
		func(c *api.ContainerSpec, v string) { config(c).Test = []string{"CMD-SHELL", v} }))
	f.text("health-http", "Check health with a GET of `PATH` on the task's port", onProcess(func(p *skep.ProcessSpec, v string) error {
		check(p).Probe = &skep.HealthCheck_Http{Http: &skep.HTTPProbe{Path: v}}
		return nil
	}))
	f.flag("health-tcp", "Check health by connecting to the task's port", onProcess(func(p *skep.ProcessSpec, v bool) error {
		if v {
			check(p).Probe = &skep.HealthCheck_Tcp{Tcp: &skep.TCPProbe{}}
		}
		return nil
	}))
	duration("health-interval", "`TIME` between health checks (default 10s for a process; the image's or 30s for a container)",
		func(h *skep.HealthCheck) **durationpb.Duration { return &h.Interval }, func(h *api.HealthConfig) **durationpb.Duration { return &h.Interval })
	duration("health-timeout", "Maximum `TIME` for one health check (default 5s for a process; the image's or 30s for a container)",
		func(h *skep.HealthCheck) **durationpb.Duration { return &h.Timeout }, func(h *api.HealthConfig) **durationpb.Duration { return &h.Timeout })
	duration("health-start-period", "Startup `TIME` during which failed checks do not count",
		func(h *skep.HealthCheck) **durationpb.Duration { return &h.StartPeriod }, func(h *api.HealthConfig) **durationpb.Duration { return &h.StartPeriod })
	f.duration("health-start-interval", 0, "`TIME` between health checks during the start period", onContainer(func(c *api.ContainerSpec, v *durationpb.Duration) error {
		config(c).StartInterval = v
		return nil
	}))
	f.number("health-retries", 3, "Report unhealthy after `N` consecutive failures", func(d *Draft, v uint64) error {
		if v > math.MaxInt32 {
			return fmt.Errorf("%d is too large", v)
		}
		return onEither(func(p *skep.ProcessSpec, v uint64) { check(p).Retries = uint32(v) }, func(c *api.ContainerSpec, v uint64) { config(c).Retries = int32(v) })(d, v)
	})
	f.flag("no-healthcheck", "Disable health checks, including the image's", func(d *Draft, v bool) error {
		if !v {
			return nil
		}
		return onEither(func(p *skep.ProcessSpec, _ bool) { p.Health = nil }, func(c *api.ContainerSpec, _ bool) { c.Healthcheck = &api.HealthConfig{Test: []string{"NONE"}} })(d, v)
	})
}
