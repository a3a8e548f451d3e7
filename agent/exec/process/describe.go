package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"skep/api"
	"skep/internal/state"
)

// Engine labels that describe the node's support for process tasks.

// Describe implements exec.Executor.
func (e *Executor) Describe(context.Context) (*api.NodeDescription, error) {
	hostname := e.config.Hostname
	if hostname == "" {
		var err error
		if hostname, err = os.Hostname(); err != nil {
			return nil, fmt.Errorf("describe the node: %w", err)
		}
	}
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return nil, fmt.Errorf("describe the node: %w", err)
	}
	memory, err := memoryBytes()
	if err != nil {
		return nil, fmt.Errorf("describe the node: %w", err)
	}
	return &api.NodeDescription{
		Hostname: hostname,
		Platform: &api.Platform{
			Architecture: string(bytes.TrimRight(name.Machine[:], "\x00")),
			Os:           runtime.GOOS,
		},
		Resources: &api.Resources{
			NanoCpus:    int64(runtime.NumCPU()) * 1e9,
			MemoryBytes: memory,
			Generic:     e.config.Generic,
		},
		Engine: &api.EngineDescription{
			EngineVersion: e.config.Version,
			Labels: map[string]string{
				state.ProcessLimitsLabel:  e.limiter.note,
				state.ProcessSecretsLabel: e.secretsNote(),
			},
			Plugins: []*api.PluginDescription{{Type: "Runtime", Name: kind}},
		},
	}, nil
}

func (e *Executor) secretsNote() string {
	if e.config.FilesDir == "" {
		return "disk: " + e.config.Dir + " (no tmpfs on /dev/shm or /run that swarmd may write to)"
	}
	return "memory: " + e.config.FilesDir
}

// memoryBytes returns how much memory the machine has.
func memoryBytes() (int64, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	memory, err := proc.Meminfo()
	if err != nil {
		return 0, err
	}
	if memory.MemTotalBytes == nil {
		return 0, errors.New("no MemTotal in /proc/meminfo")
	}
	return int64(*memory.MemTotalBytes), nil
}
