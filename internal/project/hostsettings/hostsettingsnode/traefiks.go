package hostsettingsnode

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
)

// This file finds the instances of Traefik that run on the network of the machine.

const traefikProgram = "traefik"

func describeHostNetwork(ctx context.Context, docker *client.Client) (*skep.LocalNetwork, error) {
	traefiks, err := traefikContainers(ctx, docker)
	return &skep.LocalNetwork{Name: state.HostNetwork, Traefiks: append(traefiks, traefikPrograms("/proc")...)}, err
}

func traefikContainers(ctx context.Context, docker *client.Client) (found []*skep.HostTraefik, _ error) {
	running, err := docker.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the engine's containers: %w", err)
	}
	for _, c := range running.Items {
		if c.HostConfig.NetworkMode != state.HostNetwork {
			continue
		}
		inspected, err := docker.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if errdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("inspect a container on the host's network: %w", err)
		}
		details := inspected.Container
		if !site.IsTraefikImage(details.Config.Image) && path.Base(details.Path) != traefikProgram {
			continue
		}
		if network, mayBeEnabled := site.DockerProvider(details.Args, details.Config.Env); mayBeEnabled {
			project := cmp.Or(c.Labels[model.StackLabel], c.Labels[state.ComposeProjectLabel])
			found = append(found, &skep.HostTraefik{Project: project, Network: strings.ToValidUTF8(network, "")})
		}
	}
	return found, nil
}

// traefikPrograms returns those that run in no container. proc is the mount point of procfs.
func traefikPrograms(proc string) (found []*skep.HostTraefik) {
	processes, _ := filepath.Glob(filepath.Join(proc, "[0-9]*")) // the pattern is valid
	for _, process := range processes {
		name, _ := os.ReadFile(filepath.Join(process, "comm")) // it may have exited
		if strings.TrimSpace(string(name)) != traefikProgram {
			continue
		}
		if !slices.Equal(namespacesOf(process), namespacesOf(filepath.Join(proc, "self"))) {
			continue
		}
		if network, mayBeEnabled := site.DockerProvider(readWords(process, "cmdline"), readWords(process, "environ")); mayBeEnabled {
			found = append(found, &skep.HostTraefik{Network: strings.ToValidUTF8(network, "")})
		}
	}
	return found
}

// namespacesOf identifies the network and the PID namespace of a process.
func namespacesOf(process string) []string {
	network, _ := os.Readlink(filepath.Join(process, "ns", "net")) // if unreadable, it differs from that of swarmd
	pid, _ := os.Readlink(filepath.Join(process, "ns", "pid"))
	return []string{network, pid}
}

func readWords(process, file string) []string {
	data, _ := os.ReadFile(filepath.Join(process, file)) // the options are then unknown
	return strings.Split(string(data), "\x00")
}
