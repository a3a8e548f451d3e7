package registry

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/retry"
)

// This file accepts the responses with which 'docker pull' works, and oras-go alone does not.

// A request that meets a rate limit is repeated maxRetries times. The wait begins with firstWait, and doubles.
const (
	maxRetries = 4
	firstWait  = 250 * time.Millisecond
)

func withRetries(base http.RoundTripper) http.RoundTripper {
	return &retry.Transport{Base: base, Policy: func() retry.Policy { return rateLimitPolicy{} }}
}

// rateLimitPolicy repeats a request after status 429, unless the wait would outlast the request's deadline.
type rateLimitPolicy struct{}

// Retry implements retry.Policy.
func (rateLimitPolicy) Retry(attempt int, response *http.Response, _ error) (time.Duration, error) {
	const giveUp = -1
	if response == nil || response.StatusCode != http.StatusTooManyRequests || attempt >= maxRetries {
		return giveUp, nil
	}
	wait := max(firstWait<<attempt, requestedWait(response.Header.Get("Retry-After")))
	if deadline, limited := response.Request.Context().Deadline(); limited && wait >= time.Until(deadline) {
		return giveUp, nil
	}
	return wait, nil
}

// requestedWait parses a Retry-After header, which has seconds, a date or a duration with its unit. It is 0 for anything else.
func requestedWait(value string) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return time.Until(at)
	}
	wait, _ := time.ParseDuration(value)
	return wait
}

// loginCheckPath is what [Client.Check] requests.
const loginCheckPath = "/v2/"

// tolerantClient follows a redirect to a registry that needs a token, and repairs the links between pages.
type tolerantClient struct{ client *auth.Client }

// Do implements remote.Client.
func (c tolerantClient) Do(request *http.Request) (*http.Response, error) {
	response, err := c.client.Do(request)
	if err != nil {
		return nil, err
	}
	if target := response.Request.URL; response.StatusCode == http.StatusUnauthorized && target.Host != request.URL.Host {
		// The client has a login only for the host in the image's name, so it asks this one anonymously.
		_ = response.Body.Close()
		if request.URL.Path == loginCheckPath { // an anonymous token would pass the check for any password
			return nil, fmt.Errorf("it redirects to %s, which gets no login", target.Host)
		}
		redirected := request.Clone(request.Context())
		redirected.URL, redirected.Host = target, target.Host
		if response, err = c.client.Do(redirected); err != nil {
			return nil, err
		}
	}
	if link := response.Header.Get("Link"); link != "" && !strings.HasPrefix(link, "<") {
		address, _, _ := strings.Cut(link, ";")
		response.Header.Set("Link", "<"+strings.TrimSpace(address)+">"+link[len(address):])
	}
	return response, nil
}
