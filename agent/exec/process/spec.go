package process

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// kind is the GenericRuntimeSpec kind of process tasks.
const kind = "process"

const defaultGrace = 10 * time.Second

// decode extracts the task's process spec and runs the checks that do not depend on the node.
func decode(task *api.Task) (*skep.ProcessSpec, error) {
	generic := task.GetSpec().GetGeneric()
	if generic.GetKind() != kind {
		return nil, fmt.Errorf("unsupported runtime %s: this node runs processes only; use a node with a matching --executor", runtimeOf(task))
	}
	spec := &skep.ProcessSpec{}
	if err := generic.GetPayload().UnmarshalTo(spec); err != nil {
		return nil, fmt.Errorf("decode the process spec: %w", err)
	}
	if spec.GetCommand() == "" {
		return nil, fmt.Errorf("the process spec has no command; give a program to run")
	}
	for _, text := range append([]string{spec.GetCommand(), spec.GetDirectory(), spec.GetUser()}, slices.Concat(spec.GetArgs(), spec.GetEnv())...) {
		if strings.ContainsRune(text, 0) {
			return nil, fmt.Errorf("%q contains a zero byte, which cannot be passed to a program; remove it", text)
		}
	}
	if _, err := signalOf(spec); err != nil {
		return nil, err
	}
	for name, d := range map[string]*durationpb.Duration{"stop grace": spec.GetStopGrace(), "stop delay": spec.GetStopDelay()} {
		if d != nil && (d.CheckValid() != nil || d.AsDuration() < 0) {
			return nil, fmt.Errorf("invalid %s %v; use 0 or a positive duration", name, d.AsDuration())
		}
	}
	if err := checkHealth(spec.GetHealth(), model.HostPorts(task)); err != nil {
		return nil, err
	}
	for _, references := range [][]*skep.FileReference{spec.GetSecrets(), spec.GetConfigs()} {
		if err := checkFiles(references); err != nil {
			return nil, err
		}
	}
	return spec, nil
}

func runtimeOf(task *api.Task) string {
	switch runtime := task.GetSpec().GetRuntime().(type) {
	case *api.TaskSpec_Container:
		return "container"
	case *api.TaskSpec_Attachment:
		return "attachment"
	case *api.TaskSpec_Generic:
		return strconv.Quote(runtime.Generic.GetKind())
	}
	return "(none)"
}

func checkFiles(references []*skep.FileReference) error {
	seen := make(map[string]bool)
	for _, reference := range references {
		path := model.FileTarget(reference)
		if !filepath.IsLocal(path) || filepath.Clean(path) == "." {
			return fmt.Errorf("%s: invalid target %q; use a relative path without '..'", reference.GetName(), path)
		}
		if path = filepath.Clean(path); seen[path] {
			return fmt.Errorf("%s: duplicate target %q; give each file its own target", reference.GetName(), path)
		}
		seen[path] = true
	}
	return nil
}

// signalOf returns the stop signal: a name with or without SIG, or a number.
func signalOf(spec *skep.ProcessSpec) (syscall.Signal, error) {
	text := strings.ToUpper(spec.GetStopSignal())
	if text == "" {
		return syscall.SIGTERM, nil
	}
	const highest = 64
	if n, err := strconv.Atoi(text); err == nil && n > 0 && n <= highest {
		return syscall.Signal(n), nil
	}
	if !strings.HasPrefix(text, "SIG") {
		text = "SIG" + text
	}
	if s := unix.SignalNum(text); s != 0 {
		return s, nil
	}
	return 0, fmt.Errorf("unknown signal %q; use a name such as SIGTERM, SIGINT or SIGQUIT", spec.GetStopSignal())
}
