package ca

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/internal/sys/vfs"
)

// renewal runs a Renewer under synctest and records its requests.
type renewal struct {
	s        swarm
	identity *Identity
	files    *Files
	renewer  *Renewer
	err      chan error

	mu      sync.Mutex
	asked   []time.Time
	role    api.NodeRole // role of issued certificates
	refused error        // if set, requests fail with this error
}

// respondWith sets the response to subsequent requests.
func (r *renewal) respondWith(role api.NodeRole, refused error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.role, r.refused = role, refused
}

// requests returns the time of each request.
func (r *renewal) requests() []time.Time {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.asked
}

func newRenewal(t *testing.T, role api.NodeRole, refused error) *renewal {
	t.Helper()
	root, keyPEM, err := NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	signer, err := NewSigner(root, keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	r := &renewal{s: swarm{org: "cluster", root: root, signer: signer}, role: role, refused: refused, err: make(chan error, 1)}
	r.identity = NewIdentity(root, r.s.issue(t, "n", api.NodeRole_WORKER, time.Now(), 100*time.Hour), nil)
	r.files = NewFiles(vfs.NewMem(), certificates)
	r.renewer = NewRenewer(RenewerConfig{
		Identity: r.identity, Files: r.files, Rand: func() float64 { return 0.5 },
		Obtain: func(context.Context) (*Root, *Certificate, error) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.asked = append(r.asked, time.Now())
			if r.refused != nil {
				return nil, nil, r.refused
			}
			return root, r.s.issue(t, "n", r.role, time.Now(), 100*time.Hour), nil
		},
	})
	ctx, cancel := context.WithCancel(t.Context())
	go func() { r.err <- r.renewer.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-r.err; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
	})
	return r
}

func TestCertificateIsRenewedRepeatedly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r := newRenewal(t, api.NodeRole_WORKER, nil)
		time.Sleep(64 * time.Hour)
		if len(r.requests()) != 0 {
			t.Fatalf("renewed too early, at %v", r.requests()[0].Sub(began))
		}
		time.Sleep(70 * time.Hour)
		if len(r.requests()) != 2 {
			t.Fatalf("renewed %d times in 134 h, want 2", len(r.requests()))
		}
		root, cert, err := r.files.Load(time.Now())
		if err != nil || root.Digest() != r.s.root.Digest() || !cert.NotAfter.Equal(r.identity.Certificate().NotAfter) {
			t.Errorf("on disk: %v, %v", cert, err)
		}
	})
}

func TestFailedRenewalBacksOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r := newRenewal(t, 0, errors.New("no manager"))
		time.Sleep(80 * time.Hour)
		asked := r.requests()
		if n := len(asked); n < 10 || n > 60 {
			t.Fatalf("got %d requests in 15 h", n)
		}
		first := asked[1].Sub(asked[0])
		last := asked[len(asked)-1].Sub(asked[len(asked)-2])
		if first > time.Second || last < 30*time.Minute || last > retryMax {
			t.Errorf("first pause %s, last %s, began at %s", first, last, asked[0].Sub(began))
		}
		r.respondWith(api.NodeRole_WORKER, nil)
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if got := r.identity.Certificate().NotAfter; got.Before(began.Add(150 * time.Hour)) {
			t.Errorf("still the old certificate, until %s", got)
		}
	})
}

func TestRequestedRenewalRepeatsUntilRoleMatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRenewal(t, api.NodeRole_WORKER, nil)
		time.Sleep(time.Hour)
		r.renewer.Renew(api.NodeRole_MANAGER)
		if len(r.requests()) != 1 {
			t.Fatalf("got %d requests, want one immediately", len(r.requests()))
		}
		for range 50 { // the session reports the role repeatedly
			r.renewer.Renew(api.NodeRole_MANAGER)
			synctest.Wait()
		}
		if len(r.requests()) != 1 {
			t.Fatalf("got %d requests for one role change", len(r.requests()))
		}
		time.Sleep(time.Minute)
		if n := len(r.requests()); n < 8 || n > 20 {
			t.Errorf("got %d requests in a minute", n)
		}
		r.respondWith(api.NodeRole_MANAGER, nil)
		time.Sleep(retryUrgentMax)
		synctest.Wait()
		if r.identity.Role() != api.NodeRole_MANAGER {
			t.Errorf("role %s", r.identity.Role())
		}
		n := len(r.requests())
		time.Sleep(time.Hour)
		if len(r.requests()) != n {
			t.Errorf("got %d more requests after the role matched", len(r.requests())-n)
		}
	})
}

func TestRenewerChecksClockHourly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRenewal(t, api.NodeRole_WORKER, nil)
		_ = r
		// The renewer checks the clock hourly instead of sleeping for days.
		if got := r.renewer.wait(time.Now().Add(100 * time.Hour)); got != clockCheckInterval {
			t.Errorf("wait = %s, want clockCheckInterval", got)
		}
	})
}

// A certificate issued while the clock was ahead is invalid once the clock is corrected.
func TestNotYetValidCertificateIsRenewedUrgently(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRenewal(t, api.NodeRole_WORKER, errors.New("nobody answers"))
		ahead := r.s.issue(t, "n", api.NodeRole_WORKER, time.Now().Add(1000*time.Hour), 100*time.Hour)
		r.identity.Replace(r.identity.Root(), ahead)
		time.Sleep(2 * time.Hour) // up to an hour to detect it, then an hour of failed attempts
		before := r.requests()
		if len(before) < 2 || before[len(before)-1].Sub(before[len(before)-2]) > retryUrgentMax {
			t.Fatalf("requests at %v, want one every few seconds", before)
		}
		r.respondWith(api.NodeRole_WORKER, nil)
		time.Sleep(retryUrgentMax)
		if err := r.identity.Certificate().Valid(time.Now()); err != nil {
			t.Errorf("the certificate is still invalid: %v", err)
		}
		asked := len(r.requests())
		time.Sleep(10 * time.Hour)
		if got := len(r.requests()); got != asked {
			t.Errorf("got %d more requests although the certificate is valid", got-asked)
		}
	})
}

// Retries become more frequent near expiry, and urgent after it.
func TestBackoffShrinksNearExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRenewal(t, api.NodeRole_WORKER, errors.New("no manager answers"))
		end := r.identity.Certificate().NotAfter
		time.Sleep(time.Until(end.Add(-time.Hour)))
		before := len(r.requests())
		time.Sleep(2 * time.Hour)
		asked := r.requests()
		if n := len(asked) - before; n < 400 || n > 700 {
			t.Errorf("got %d requests within an hour of expiry, want about 500", n)
		}
		for i := before + 1; i < len(asked); i++ {
			if gap := asked[i].Sub(asked[i-1]); gap > time.Hour/12 {
				t.Errorf("%s passed without a request", gap)
			}
		}
	})
}
