package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"skep/agent/exec"
	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/model/template"
)

// resolved is a process spec resolved for this node.
type resolved struct {
	spec  *skep.ProcessSpec // templates expanded
	data  template.Data
	user  taskUser
	env   environment
	ports []*api.PortConfig
	path  string
	dir   string
}

// resolve expands the task's templates and looks up its user, directory and program.
func resolve(task *api.Task, spec *skep.ProcessSpec, deps exec.Dependencies, dir directory, held allocation) (*resolved, error) {
	r := &resolved{data: template.New(task, deps.Node()), ports: withHostPorts(model.HostPorts(task), held.Ports)}
	var err error
	if r.spec, err = r.data.Process(spec); err != nil {
		return nil, err
	}
	if r.user, err = held.user(r.spec); err != nil {
		return nil, err
	}
	r.env.inherit()
	if r.user.home != "" {
		r.env.set("HOME", r.user.home)
		r.env.set("USER", r.user.name)
	}
	r.env.setIdentity(r.data)
	if held.Files != "" {
		if len(spec.GetSecrets()) > 0 {
			r.env.set("SKEP_SECRETS_DIR", filepath.Join(held.Files, secretsDir))
		}
		if len(spec.GetConfigs()) > 0 {
			r.env.set("SKEP_CONFIGS_DIR", filepath.Join(held.Files, configsDir))
		}
	}
	r.env.setVolumes(task, deps)
	r.env.setPorts(r.ports)
	r.env.setResources(task.GetAssignedGenericResources())
	r.env = append(r.env, r.spec.GetEnv()...)

	if r.dir, err = r.findDirectory(dir, held); err != nil {
		return nil, err
	}
	if r.path, err = findProgram(r.spec.GetCommand(), r.env.get("PATH"), r.dir); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *resolved) findDirectory(dir directory, held allocation) (string, error) {
	named := r.spec.GetDirectory()
	if named == "" {
		if held.Work != "" {
			return held.Work, nil
		}
		return dir.path(workDir), nil
	}
	if !filepath.IsAbs(named) {
		return "", fmt.Errorf("directory %q is not absolute; begin it with a slash, or omit it to use a private directory", named)
	}
	info, err := os.Stat(named)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("no directory %s on this node; create it, or omit it to use a private directory", named)
	}
	if err != nil {
		return "", fmt.Errorf("check the working directory: %w", err)
	}
	if !info.IsDir() {
		return "", fmt.Errorf("%s is not a directory; choose one, or omit it to use a private directory", named)
	}
	return named, nil
}

// findProgram returns the path of command: a name is looked up in path, a path
// is relative to dir.
func findProgram(command, path, dir string) (string, error) {
	if strings.ContainsRune(command, '/') {
		if !filepath.IsAbs(command) {
			command = filepath.Join(dir, command)
		}
		if err := executable(command); err != nil {
			return "", err
		}
		return command, nil
	}
	var firstErr error
	for _, entry := range filepath.SplitList(path) {
		if !filepath.IsAbs(entry) {
			continue // the result must not depend on the agent's working directory
		}
		candidate := filepath.Join(entry, command)
		if _, err := os.Stat(candidate); err != nil {
			continue // missing or inaccessible
		}
		err := executable(candidate)
		if err == nil {
			return candidate, nil
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	if firstErr != nil {
		return "", firstErr
	}
	return "", fmt.Errorf("command %q not found in PATH (%s); install it on this node, give its full path, or place the task on a node that has it", command, path)
}

func executable(path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("command not found: %w; install it on this node, or place the task on a node that has it", err)
	}
	if err != nil {
		return fmt.Errorf("check the command: %w", err)
	}
	if info.IsDir() {
		return fmt.Errorf("command %s is a directory; name a program", path)
	}
	if info.Mode()&0o111 == 0 {
		return fmt.Errorf("command %s is not executable (mode %v); run chmod +x on it", path, info.Mode().Perm())
	}
	return nil
}

func (r *resolved) shimConfig(task *api.Task, dir directory, held allocation, logs logLimits) (shimConfig, error) {
	signal, err := signalOf(r.spec)
	return shimConfig{
		Task:       task.GetId(),
		Directory:  dir,
		Path:       r.path,
		Args:       append([]string{r.spec.GetCommand()}, r.spec.GetArgs()...),
		Env:        r.env.list(),
		Dir:        r.dir,
		User:       r.user.account,
		StopSignal: signal,
		StopDelay:  r.spec.GetStopDelay().AsDuration(),
		StopGrace:  durationOr(r.spec.GetStopGrace(), defaultGrace),
		Holdings:   held,
		Logs:       logs,
	}, err
}

// command returns a probe command with the task's user, directory and environment. Pdeathsig kills
// it if the agent dies. That signal is tied to the forking thread, which is safe because no
// goroutine of the agent exits while locked to a thread.
func (r *resolved) command(ctx context.Context, argv []string) *osexec.Cmd {
	path, err := findProgram(argv[0], r.env.get("PATH"), r.dir)
	if err != nil {
		path = argv[0] // let Run report the error
	}
	cmd := osexec.CommandContext(ctx, path, argv[1:]...)
	cmd.Args[0] = argv[0]
	cmd.Env = r.env.list()
	cmd.Dir = r.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: r.user.account.credential(), Pdeathsig: syscall.SIGKILL}
	return cmd
}
