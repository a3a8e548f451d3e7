package hostsettingsnode

import (
	"context"
	"fmt"
	"regexp"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/state"
)

// lacksDriver matches the errors of an engine that has started without the GPU's toolkit. Since Docker 29.3, such an
// engine gives a request without a driver to its driver for AMD, which finds no CDI spec, or only that of NVIDIA.
var lacksDriver = regexp.MustCompile(`could not select device driver|failed to discover GPU vendor from CDI|AMD CDI spec not found`)

// checkDrivers refuses a recreated container whose device requests no driver of the engine serves. Docker 20.10
// crashes if its agent starts such a container. The engine does not list its drivers, so this starts a container with
// the same requests and without a program.
func checkDrivers(ctx context.Context, docker *client.Client, x *skep.ContainerExchange) error {
	recreated, err := docker.ContainerInspect(ctx, x.Name, client.ContainerInspectOptions{})
	if err != nil {
		return ignoreNotFound(err) // the agent reports that
	}
	host := recreated.Container.HostConfig
	if len(host.DeviceRequests) == 0 {
		return nil
	}
	name := x.Name + newSuffix
	if err := remove(ctx, docker, name); err != nil {
		return err
	}
	_, err = docker.ContainerCreate(ctx, client.ContainerCreateOptions{
		Name: name,
		Config: &container.Config{
			Image: recreated.Container.Image, Entrypoint: []string{"/dev/null"}, Labels: map[string]string{state.HostAppliedLabel: x.TaskId},
		},
		HostConfig: &container.HostConfig{
			NetworkMode: "none", Runtime: host.Runtime, DeviceRequests: host.DeviceRequests,
		},
	})
	if err != nil {
		return fmt.Errorf("try its device requests: %w", err)
	}
	_, failure := docker.ContainerStart(ctx, name, client.ContainerStartOptions{})
	if err := remove(ctx, docker, name); err != nil {
		return err
	}
	return explainStart(failure)
}

// explainStart returns nil if that container has failed only for lack of a program, or for a reason that the agent reports.
func explainStart(failure error) error {
	switch {
	case client.IsErrConnectionFailed(failure):
		return failure
	case failure != nil && lacksDriver.MatchString(failure.Error()):
		return refusal{fmt.Errorf("%w; restart Docker if the GPU's container toolkit is new", failure)}
	}
	return nil
}
