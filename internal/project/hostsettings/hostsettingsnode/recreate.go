package hostsettingsnode

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/state"
)

// newSuffix ends the name of a new container until the placeholder is gone.
const newSuffix = ".new"

// recreate creates NAME.new, removes the placeholder NAME, and renames the new container.
func (n *Node) recreate(ctx context.Context, docker *client.Client, x *skep.ContainerExchange) error {
	placeholder, err := docker.ContainerInspect(ctx, x.Name, client.ContainerInspectOptions{})
	if errdefs.IsNotFound(err) { // an earlier attempt has removed it
		return rename(ctx, docker, x.Name)
	}
	if err != nil {
		return err
	}
	if _, isPlaceholder := placeholder.Container.HostConfig.Sysctls[state.PlaceholderSysctl]; !isPlaceholder {
		return nil
	}
	if err := remove(ctx, docker, x.Name+newSuffix); err != nil { // an earlier attempt may not have completed it
		return err
	}
	settings, err := settingsOf(x)
	if err != nil {
		return refusal{err}
	}
	if err := n.createNetworks(ctx, docker, settings.Networks); err != nil {
		return err
	}
	if err := checkPortsOpen(ctx, docker, settings, x); err != nil {
		return err
	}
	n.filesMu.Lock()
	mounts, err := n.files.Write(x.TaskId, x.Files)
	n.filesMu.Unlock()
	if err != nil {
		return refusal{err}
	}
	body, err := createBody(placeholder, x, mounts, docker.ClientVersion())
	if err != nil {
		return refusal{err}
	}
	if err := create(ctx, docker, x.Name+newSuffix, body); err != nil {
		return err
	}
	endpoints := endpointsOf(settings, x)
	for _, e := range endpoints[min(1, len(endpoints)):] { // before Docker 25, a create takes one network
		options := client.NetworkConnectOptions{Container: x.Name + newSuffix, EndpointConfig: e.settings}
		if _, err := docker.NetworkConnect(ctx, e.network, options); err != nil {
			return fmt.Errorf("connect the container to network %s: %w", e.network, err)
		}
	}
	if err := remove(ctx, docker, placeholder.Container.ID); err != nil {
		return err
	}
	return rename(ctx, docker, x.Name)
}

func rename(ctx context.Context, docker *client.Client, name string) error {
	_, err := docker.ContainerRename(ctx, name+newSuffix, client.ContainerRenameOptions{NewName: name})
	if errdefs.IsNotFound(err) {
		return errGone
	}
	return err
}

// create sends JSON as it is. Docker's client would drop the fields that it does not know.
func create(ctx context.Context, docker *client.Client, name string, body []byte) error {
	target := fmt.Sprintf("http://docker/v%s/containers/create?name=%s", docker.ClientVersion(), url.QueryEscape(name))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	transport := &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return docker.Dialer()(ctx) },
		DisableKeepAlives: true,
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("create the container: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusCreated {
		return nil
	}
	answer := struct{ Message string }{Message: response.Status}
	_ = json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(&answer) // otherwise the status has to do
	if response.StatusCode == http.StatusConflict || response.StatusCode == http.StatusServiceUnavailable {
		return errors.New(answer.Message)
	}
	return refusal{errors.New(answer.Message)}
}
