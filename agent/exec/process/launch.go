package process

import (
	"errors"
	"fmt"
	"os"

	"skep/agent/exec"
	"skep/api"
	"skep/model"
)

// prepare validates the task on this node and creates its directories. Secrets are not written
// yet, because the task may stay READY for a long time.
func (c *controller) prepare() error {
	task, spec := c.current()
	held, err := c.makeDirs()
	if err != nil {
		return err
	}
	if err := checkMounted(task, c.deps); err != nil {
		return err
	}
	r, err := resolve(task, spec, c.deps, c.dir, held)
	if err != nil {
		return err
	}
	_, err = references{spec: spec, deps: c.deps, data: r.data, env: r.env.list()}.load()
	return err
}

// makeDirs creates the directories of a task that has not started, for the current default user.
func (c *controller) makeDirs() (allocation, error) {
	_, spec := c.current()
	var held allocation
	if _, err := c.dir.read(allocationFile, &held); err != nil {
		return held, err
	}
	if user := c.executor.config.DefaultUser; held.DefaultUser != user {
		// The setting may have changed since the task was prepared.
		if err := held.remove(); err != nil {
			return held, err
		}
		held = allocation{DefaultUser: user}
	}
	owner, err := held.user(spec)
	if err != nil {
		return held, err
	}
	if err := os.Mkdir(string(c.dir), 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return held, fmt.Errorf("create the task directory: %w", err)
	}
	if spec.GetDirectory() == "" && held.Work == "" {
		if err := c.makeWorkDir(&held, owner); err != nil {
			return held, fmt.Errorf("create the task's working directory: %w", err)
		}
	}
	return held, nil
}

// makeWorkDir creates the default working directory. Other users cannot access the state
// directory, so theirs is in os.TempDir.
func (c *controller) makeWorkDir(held *allocation, owner taskUser) error {
	if owner.account == nil {
		return os.MkdirAll(c.dir.path(workDir), 0o700)
	}
	dir, err := os.MkdirTemp("", "skep-work-")
	if err != nil {
		return err
	}
	held.Work = dir
	return errors.Join(owner.chown(dir), c.dir.write(allocationFile, held))
}

// launch starts the task. On failure it releases everything that it allocated.
func (c *controller) launch(streams shimStreams, session []*os.File) (*instance, error) {
	task, _ := c.current()
	held, err := c.makeDirs()
	if err != nil {
		return nil, err
	}
	r, err := c.start(task, &held, streams, session)
	if err != nil {
		return nil, errors.Join(err, held.release(), c.dir.write(allocationFile, allocation{DefaultUser: held.DefaultUser, Work: held.Work}))
	}
	if r.Already {
		i, err := c.executor.find(task.GetId())
		if err == nil && i == nil {
			err = fmt.Errorf("task %s already has a shim, but there is no record of it in %s", task.GetId(), c.dir)
		}
		return i, err
	}
	shim, err := openPidfd(r.Run.Shim)
	i := &instance{task: task.GetId(), dir: c.dir, run: r.Run, shim: shim, child: true, exited: make(chan struct{})}
	if errors.Is(err, errGone) {
		err = i.finalize() // the shim has already exited
	}
	if err != nil {
		return nil, exec.Temporary(err) // the task has started, so a retry adopts it
	}
	return c.executor.adopt(i)
}

// start allocates the task's resources and spawns its shim. Resources are recorded before they are
// created, so that a restarted agent can release them.
func (c *controller) start(task *api.Task, held *allocation, streams shimStreams, session []*os.File) (startReport, error) {
	_, spec := c.current()
	e := c.executor
	var err error
	// Reuse the ports of an attempt that was interrupted by an agent crash.
	wanted, taken := model.HostPorts(task), reserveAgain(held.Ports)
	if len(taken) != len(wanted) {
		if taken, err = e.ports.take(wanted); err != nil {
			return startReport{}, err
		}
	}
	defer releasePorts(taken) // the shim inherits its own descriptors
	held.Ports = nil
	for _, r := range taken {
		held.Ports = append(held.Ports, r.number)
	}
	if err := held.release(); err != nil {
		return startReport{}, err
	}
	owner, err := held.user(spec)
	if err != nil {
		return startReport{}, err
	}
	if len(spec.GetSecrets())+len(spec.GetConfigs()) > 0 && held.Files == "" {
		held.Files = filesPath(e.config.FilesDir, c.dir, owner)
	}
	resources := task.GetSpec().GetResources()
	held.Cgroups = e.limiter.cgroups(task.GetId(), resources)

	if err := checkMounted(task, c.deps); err != nil {
		return startReport{}, err
	}
	r, err := resolve(task, spec, c.deps, c.dir, *held)
	if err != nil {
		return startReport{}, err
	}
	files, err := references{spec: spec, deps: c.deps, data: r.data, env: r.env.list()}.load()
	if err != nil {
		return startReport{}, err
	}
	if err := c.dir.write(allocationFile, held); err != nil {
		return startReport{}, err
	}
	if held.Files != "" {
		if err := files.write(held.Files, r.user); err != nil {
			return startReport{}, fmt.Errorf("write secrets and configs: %w", err)
		}
	}
	if err := e.limiter.make(held.Cgroups, resources); err != nil {
		return startReport{}, fmt.Errorf("apply resource limits: %w", err)
	}
	if reason := e.limiter.unenforced(resources); reason != "" {
		e.log.Warn("task runs with resource limits that this node cannot enforce", "task.id", task.GetId(), "reason", reason)
	}
	config, err := r.shimConfig(task, c.dir, *held, logLimits{Size: e.config.LogSize, Files: e.config.LogFiles})
	if err != nil {
		return startReport{}, err
	}
	config.Streams = streams
	return spawn(config, taken, session)
}

// health returns the task's health check, or nil if it has none.
func (c *controller) health() (*health, error) {
	task, spec := c.current()
	if spec.GetHealth() == nil {
		return nil, nil
	}
	var held allocation
	if _, err := c.dir.read(allocationFile, &held); err != nil {
		return nil, err
	}
	r, err := resolve(task, spec, c.deps, c.dir, held)
	if err != nil {
		return nil, err
	}
	return newHealth(spec.GetHealth(), r.ports, r.command), nil
}
