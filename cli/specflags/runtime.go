package specflags

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/google/shlex"

	"skep/api"
	"skep/api/skep"
)

// runtime defines the flags that choose what a task runs.
func (f *Flags) runtime() {
	f.text("image", "Run a container from `IMAGE`", func(d *Draft, image string) error {
		if d.container() == nil {
			// Drop the process's references too, or nodes would still receive its secrets.
			d.process, d.Spec.Task.ResourceReferences = nil, nil
			d.Spec.Task.Runtime = &api.TaskSpec_Container{Container: &api.ContainerSpec{}}
		}
		d.container().Image = image
		return nil
	})
	f.registry()
	f.text("process", "Run the program `CMD` as a native process", func(d *Draft, command string) error {
		if d.process == nil {
			d.process = &skep.ProcessSpec{}
		}
		d.process.Command = absolute(command)
		return nil
	})
	f.texts("args", "Pass one argument `ARG`; same as the arguments after --", (*Draft).setArgs)
	f.texts("command", "Override the image's entrypoint, one `WORD` per flag", onContainer(func(c *api.ContainerSpec, v []string) error { c.Command = v; return nil }))
	f.text("entrypoint", "Override the image's entrypoint with the command line `CMD`", onContainer(func(c *api.ContainerSpec, v string) (err error) {
		if f.set.Changed("command") {
			return errors.New("cannot be combined with --command")
		}
		c.Command, err = shlex.Split(v)
		return err
	}))
	define(f, f.set.StringP("dir", "w", "", "Working directory `DIR`"), "dir", onEither(
		func(p *skep.ProcessSpec, v string) { p.Directory = v }, func(c *api.ContainerSpec, v string) { c.Dir = v }))
	define(f, f.set.StringP("user", "u", "", "Run as `USER[:GROUP]`"), "user", onEither(
		func(p *skep.ProcessSpec, v string) { p.User = v }, func(c *api.ContainerSpec, v string) { c.User = v }))
}

// absolute resolves a relative command path, because the node starts the process in another
// directory. A bare name is left for the node to look up in PATH.
func absolute(command string) string {
	if !strings.ContainsRune(command, filepath.Separator) {
		return command
	}
	if path, err := exec.LookPath(command); err == nil {
		command = path
	}
	if path, err := filepath.Abs(command); err == nil {
		return path
	}
	return command
}

// general defines the flags for labels, mode, replicas and logging.
func (f *Flags) general() {
	f.list(listFlag{name: "label", short: "l", usage: "a service label `KEY=VALUE`", key: "KEY", lateRemove: "label-rm",
		open: onSpec(func(d *Draft) listEditor { return mapEditor{&d.Spec.Annotations.Labels} })})
	f.text("mode", "Service `MODE`: replicated, global, replicated-job or global-job (default replicated)", func(d *Draft, v string) error {
		switch v {
		case "replicated":
			if d.Spec.GetReplicated() == nil {
				d.Spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}}
			}
		case "global":
			d.Spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}}
		case "replicated-job":
			if d.Spec.GetReplicatedJob() == nil {
				d.Spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
			}
		case "global-job":
			d.Spec.Mode = &api.ServiceSpec_GlobalJob{GlobalJob: &api.GlobalJob{}}
		default:
			return fmt.Errorf("invalid mode %q: choose replicated, global, replicated-job or global-job", v)
		}
		return nil
	})
	f.number("replicas", 1, "Run `N` tasks; for a job, the number of completions", func(d *Draft, v uint64) error {
		switch {
		case d.Spec.GetReplicated() != nil:
			d.Spec.GetReplicated().Replicas = v
		case d.Spec.GetReplicatedJob() != nil:
			job := d.Spec.GetReplicatedJob()
			if job.MaxConcurrent == job.TotalCompletions { // keep running all tasks at once
				job.MaxConcurrent = v
			}
			job.TotalCompletions = v
		default:
			return fmt.Errorf("a global service has no replica count")
		}
		return nil
	})
	f.number("max-concurrent", 0, "Run at most `N` of a job's tasks at once (0 for all)", func(d *Draft, v uint64) error {
		if d.Spec.GetReplicatedJob() == nil {
			return fmt.Errorf("requires --mode replicated-job")
		}
		if v == 0 {
			v = d.Spec.GetReplicatedJob().TotalCompletions
		}
		d.Spec.GetReplicatedJob().MaxConcurrent = v
		return nil
	})
	f.text("log-driver", "Logging `DRIVER` for containers", func(d *Draft, v string) error { d.logDriver().Name = v; return nil })
	f.list(listFlag{name: "log-opt", usage: "a logging driver option `KEY=VALUE`", key: "KEY",
		open: onSpec(func(d *Draft) listEditor { return mapEditor{&d.logDriver().Options} })})
}
