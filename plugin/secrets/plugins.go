package secrets

import (
	"bytes"
	"context"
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
	// timeout bounds one call of a plugin.
	timeout = 5 * time.Second
	// atOnce is how many calls of one plugin are under way at most; others wait their turn.
	atOnce = 32
	// maxAnswer is the largest secret in base64, with room for the rest of an answer, in bytes.
	maxAnswer = model.MaxSecretSize/3*4 + 16<<10
	maxText   = 500 // of an error of the plugin's

	capability = "secretprovider"
	mediaType  = "application/vnd.docker.plugins.v1.2+json"
)

// Plugins are the secret providers of this machine.
type Plugins struct {
	dir    plugin.Dir
	client http.Client
}

// New returns the plugins whose sockets are in dir.
func New(dir plugin.Dir) *Plugins {
	p := &Plugins{dir: dir}
	p.client.Transport = &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			name, _, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			socket, err := dir.Socket(name)
			if err != nil {
				return nil, err
			}
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		},
		DisableKeepAlives: true, // a plugin that was started again is another one
		MaxConnsPerHost:   atOnce,
	}
	return p
}

// Check returns an error of kind Precondition when driver does not provide secrets here. A plugin
// that does not know the question passes.
func (p *Plugins) Check(ctx context.Context, driver string) error {
	answer, err := p.call(ctx, driver, "Plugin.Activate", struct{}{})
	if err != nil {
		return model.Errorf(model.Precondition, "%w", err)
	}
	var is struct{ Implements []string }
	if json.Unmarshal(answer, &is) == nil && len(is.Implements) > 0 && !slices.Contains(is.Implements, capability) {
		return model.Errorf(model.Precondition, "driver %.80q does not provide secrets: it implements %.200q; use a %s plugin",
			driver, is.Implements, capability)
	}
	return nil
}

// Secret returns secret with the value that its driver has for task. If that is for this task alone its ID is that of
// model.SecretFor, and it is internal.
func (p *Plugins) Secret(ctx context.Context, secret *api.Secret, task *api.Task) (*api.Secret, error) {
	driver := secret.GetSpec().GetDriver().GetName()
	body, err := p.call(ctx, driver, "SecretProvider.GetSecret", requestFor(secret, task))
	if err != nil {
		return nil, err
	}
	var answer response
	switch err := json.Unmarshal(body, &answer); {
	case err != nil:
		return nil, fmt.Errorf("driver %q returned an invalid response; check its log", driver)
	case answer.Err != "":
		return nil, fmt.Errorf("driver %q returned an error: %.*s", driver, maxText, answer.Err)
	case len(answer.Value) == 0:
		return nil, fmt.Errorf("driver %q answers without a value; is the secret there?", driver)
	case len(answer.Value) > model.MaxSecretSize:
		return nil, errTooLarge(driver)
	}
	secret = model.Shallow(secret)
	secret.Spec = model.Shallow(secret.GetSpec())
	secret.Spec.Data = answer.Value
	if answer.DoNotReuse {
		secret.Id, secret.Internal = model.SecretFor(secret.GetId(), task.GetId()), true
	}
	return secret, nil
}

// call sends one request and returns what comes back.
func (p *Plugins) call(ctx context.Context, driver, method string, request any) ([]byte, error) {
	socket, err := p.dir.Socket(driver)
	if err != nil {
		return nil, fmt.Errorf("find secret provider on the leader: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return nil, fmt.Errorf("encode request for driver %q: %w", driver, err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+driver+"/"+method, bytes.NewReader(body))
	if err != nil || r.URL.Hostname() != driver {
		return nil, fmt.Errorf("driver %.80q cannot be asked: its name is no name of a host, which providers are called by; rename its socket", driver)
	}
	r.Header.Set("Accept", mediaType)
	r.Header.Set("Content-Type", mediaType)
	answer, err := p.client.Do(r)
	if err != nil {
		return nil, unreachable(driver, socket, err)
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer+1))
	switch {
	case err != nil:
		return nil, unreachable(driver, socket, err)
	case len(data) > maxAnswer:
		return nil, errTooLarge(driver)
	}
	return data, nil
}

// unreachable says why a plugin did not answer.
func unreachable(driver, socket string, err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("driver %q timed out; check the plugin at %s", driver, socket)
	}
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err
	}
	return fmt.Errorf("driver %q is unreachable (%w); restart the plugin at %s", driver, err, socket)
}

func errTooLarge(driver string) error {
	return fmt.Errorf("driver %q returned a value that is too large: the limit is %d bytes", driver, model.MaxSecretSize)
}
