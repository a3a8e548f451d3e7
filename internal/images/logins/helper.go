package logins

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/images/registry"
)

const (
	helperPrefix  = "docker-credential-"
	helperTimeout = 10 * time.Second
	// A helper does not say when its token expires, so its answer is reused only briefly.
	reuseAnswer, reuseFailure = time.Minute, 15 * time.Second
	maxHelperOutput           = 64 << 10
)

// helper runs the credential helper of one stored login, one call at a time.
type helper struct {
	login   *skep.RegistryLogin
	run     func(ctx context.Context, name, host string) (registry.Login, error)
	turn    chan struct{}
	answer  atomic.Pointer[answer]
	verdict atomic.Pointer[verdict]
}

// answer is the result of a helper's latest run.
type answer struct {
	// login survives a failed run, because a token usually outlives an outage of its issuer.
	login   registry.Login
	err     error
	expires time.Time
}

func (a answer) fresh() bool { return time.Now().Before(a.expires) }

func (m *Server) newHelper(login *skep.RegistryLogin) *helper {
	return &helper{login: login, run: m.cfg.RunHelper, turn: make(chan struct{}, 1)}
}

// helperOf returns the helper of a login. Storing the login again discards earlier answers.
func (m *Server) helperOf(login *skep.RegistryLogin) *helper {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.helpers[login.Scope]
	if h == nil || !proto.Equal(h.login, login) {
		h = m.newHelper(login)
		m.helpers[login.Scope] = h
	}
	return h
}

func (h *helper) last() answer { return *cmp.Or(h.answer.Load(), &answer{}) }

// get returns a fresh answer, and runs the helper if there is none.
func (h *helper) get(ctx context.Context) answer {
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return answer{err: ctx.Err()}
	}
	last := h.last()
	if last.fresh() {
		return last
	}
	timeout := fmt.Errorf("no answer within %s", helperTimeout)
	limited, cancel := context.WithTimeoutCause(ctx, helperTimeout, timeout)
	defer cancel()
	login, err := h.run(limited, h.login.Helper, hostOf(h.login.Scope))
	next := answer{login: login, expires: time.Now().Add(reuseAnswer)}
	switch {
	case ctx.Err() != nil: // says nothing about the helper
		return answer{err: ctx.Err()}
	case err != nil:
		if limited.Err() != nil {
			err = context.Cause(limited)
		}
		err = fmt.Errorf("%s%s: %w", helperPrefix, h.login.Helper, err)
		next = answer{login: last.login, err: err, expires: time.Now().Add(reuseFailure)}
	}
	h.answer.Store(&next)
	return next
}

// credentials returns the credentials of a stored login, and may wait for its helper. After an error
// they are those of the helper's last successful run, if any.
func (m *Server) credentials(ctx context.Context, stored *skep.StoredRegistryLogin) (registry.Login, error) {
	if stored.GetLogin().GetHelper() == "" {
		return m.lastCredentials(stored), nil
	}
	a := m.helperOf(stored.Login).get(ctx)
	return a.login, a.err
}

// lastCredentials is like credentials, but runs no helper.
func (m *Server) lastCredentials(stored *skep.StoredRegistryLogin) registry.Login {
	if stored.GetLogin().GetHelper() == "" {
		return registry.Login{Username: stored.GetLogin().GetUsername(), Password: stored.GetPassword()}
	}
	return m.helperOf(stored.Login).last().login
}

// runHelper asks a docker-credential program in PATH for the login of a host. Docker's client library
// is not used, because it has no timeout and repeats the program's output in errors.
func runHelper(ctx context.Context, name, host string) (registry.Login, error) {
	var stdout, stderr limitedBuffer
	c := exec.CommandContext(ctx, helperPrefix+name, "get")
	c.Stdin, c.Stdout, c.Stderr = strings.NewReader(registry.ServerAddress(host)), &stdout, &stderr
	c.WaitDelay = time.Second // a child process may keep the pipes open
	switch err := c.Run(); {
	case errors.Is(err, exec.ErrNotFound):
		return registry.Login{}, errors.New("not found in the PATH of swarmd")
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		// Helpers print their errors to either stream. JSON may be a login.
		message := cmp.Or(stdout.firstLine(), stderr.firstLine())
		if message == "" || strings.Contains(message, "{") {
			return registry.Login{}, err
		}
		return registry.Login{}, fmt.Errorf("%w: %.200q", err, message)
	}
	var found struct{ Username, Secret string }
	if json.Unmarshal(stdout.data, &found) != nil || found.Secret == "" {
		return registry.Login{}, errors.New("its output is not a login")
	}
	if found.Username == "<token>" {
		return registry.Login{IdentityToken: found.Secret}, nil
	}
	return registry.Login{Username: found.Username, Password: found.Secret}, nil
}

// limitedBuffer keeps the first maxHelperOutput bytes written to it.
type limitedBuffer struct{ data []byte }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p[:min(len(p), maxHelperOutput-len(b.data))]...)
	return len(p), nil
}

func (b *limitedBuffer) firstLine() string {
	line, _, _ := bytes.Cut(bytes.TrimSpace(b.data), []byte("\n"))
	return string(line)
}
