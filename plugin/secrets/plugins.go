package secrets

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"skep/api"
	"skep/model"
	"skep/plugin"
)

const (
	// fetchTimeout limits a GetSecret call, as in Docker.
	fetchTimeout = 30 * time.Second
	// checkTimeout limits the handshake, during which an API client is waiting.
	checkTimeout = 5 * time.Second
	// maxConcurrent limits the calls in flight per plugin. Further calls wait.
	maxConcurrent = 32
	// maxResponse fits the largest secret in base64 plus the other fields.
	maxResponse = model.MaxSecretSize/3*4 + 16<<10
	maxText     = 500 // characters quoted from a plugin's error

	capability = "secretprovider"
	mediaType  = "application/vnd.docker.plugins.v1.2+json"
)

// Plugins is a client for the secret providers on this machine.
type Plugins struct {
	finder    plugin.Finder
	transport http.RoundTripper
}

// New returns a client for the plugins in dir.
func New(dir plugin.Dir) *Plugins { return NewWithFinder(plugin.Finder{Dir: dir}) }

// NewWithFinder is like New but also supports Docker's managed plugins.
func NewWithFinder(finder plugin.Finder) *Plugins {
	p := &Plugins{finder: finder}
	p.transport = &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			host, _, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			socket, err := hex.DecodeString(host)
			if err != nil {
				return nil, err
			}
			return (&net.Dialer{}).DialContext(ctx, "unix", string(socket))
		},
		DisableKeepAlives: true, // a plugin restart would break idle connections
		MaxConnsPerHost:   maxConcurrent,
	}
	return p
}

// Check returns an error of kind Precondition unless driver is a reachable secret provider. A
// plugin that does not implement Plugin.Activate is accepted.
func (p *Plugins) Check(ctx context.Context, driver string) error {
	_, body, err := p.call(ctx, driver, "Plugin.Activate", request{}, checkTimeout)
	if err != nil {
		return model.Errorf(model.Precondition, "%w", err)
	}
	var result struct{ Implements []string }
	if json.Unmarshal(body, &result) == nil && len(result.Implements) > 0 && !slices.Contains(result.Implements, capability) {
		return model.Errorf(model.Precondition, "driver %.80q does not provide secrets: it implements %.200q; use a %s plugin",
			driver, result.Implements, capability)
	}
	return nil
}

// Secret returns a copy of secret with the value that its driver provides for task. A
// task-specific value is marked internal and gets its ID from model.SecretFor.
func (p *Plugins) Secret(ctx context.Context, secret *api.Secret, task *api.Task) (*api.Secret, error) {
	driver := secret.GetSpec().GetDriver().GetName()
	code, body, err := p.call(ctx, driver, "SecretProvider.GetSecret", requestFor(secret, task), fetchTimeout)
	if err != nil {
		return nil, err
	}
	var result response
	switch err := json.Unmarshal(body, &result); {
	case err != nil:
		return nil, fmt.Errorf("driver %q returned an invalid response; check its log", driver)
	case result.Err != "":
		return nil, fmt.Errorf("driver %q returned an error: %.*s", driver, maxText, result.Err)
	case code != http.StatusOK:
		return nil, fmt.Errorf("driver %q returned HTTP status %d; check its log", driver, code)
	case len(result.Value) > model.MaxSecretSize:
		return nil, errTooLarge(driver)
	}
	secret = model.Shallow(secret)
	secret.Spec = model.Shallow(secret.GetSpec())
	secret.Spec.Data = result.Value
	if result.DoNotReuse {
		secret.Id, secret.Internal = model.SecretFor(secret.GetId(), task.GetId()), true
	}
	return secret, nil
}

// call posts one request and returns the response's status code and body.
func (p *Plugins) call(ctx context.Context, driver, method string, payload request, timeout time.Duration) (int, []byte, error) {
	socket, err := p.finder.Socket(ctx, driver, capability)
	if err != nil {
		return 0, nil, fmt.Errorf("find secret provider on the leader: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	body, err := json.Marshal(payload)
	if err != nil {
		return 0, nil, fmt.Errorf("encode request for driver %q: %w", driver, err)
	}
	// The URL's host carries the socket path to the dialer and keys the connection limit.
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+hex.EncodeToString([]byte(socket))+"/"+method, bytes.NewReader(body))
	if err != nil {
		return 0, nil, fmt.Errorf("build request for driver %q: %w", driver, err)
	}
	r.Host = "localhost"
	r.Header.Set("Accept", mediaType)
	r.Header.Set("Content-Type", mediaType)
	resp, err := p.transport.RoundTrip(r) // no redirects: they could select another socket
	if err != nil {
		return 0, nil, unreachable(driver, socket, err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	switch {
	case err != nil:
		return 0, nil, unreachable(driver, socket, err)
	case len(data) > maxResponse:
		return 0, nil, errTooLarge(driver)
	}
	return resp.StatusCode, data, nil
}

// unreachable describes a transport error.
func unreachable(driver, socket string, err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("driver %q timed out; check the plugin at %s", driver, socket)
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	return fmt.Errorf("driver %q is unreachable (%w); restart the plugin at %s", driver, err, socket)
}

func errTooLarge(driver string) error {
	return fmt.Errorf("driver %q returned a value that is too large: the limit is %d bytes", driver, model.MaxSecretSize)
}
