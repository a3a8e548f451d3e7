package ca

import (
	"context"
	"log/slog"
	"time"

	"skep/api"
	"skep/internal/sys/backoff"
)

const (
	// Renewal starts between these fractions of a certificate's lifetime.
	renewFrom, renewUntil = 0.5, 0.8

	retryFirst = 500 * time.Millisecond
	// retryUrgentMax caps the backoff after Renew, or while the certificate is invalid.
	retryUrgentMax = 8 * time.Second
	retryMax       = time.Hour
	// The backoff is also capped so that minAttempts attempts fit into the remaining lifetime.
	minAttempts = 16
	// clockCheckInterval is how often validity is rechecked, in case the wall clock jumps.
	clockCheckInterval = 5 * time.Second
)

// RenewAt returns when to renew cert. at, from 0 to 1, selects a point between 50% and 80%
// of its lifetime, excluding the hour of backdating.
func RenewAt(cert *Certificate, at float64) time.Time {
	begin := cert.NotBefore
	if cert.NotAfter.Sub(begin) > backdate {
		begin = begin.Add(backdate)
	}
	part := renewFrom + (renewUntil-renewFrom)*at
	return begin.Add(time.Duration(part * float64(cert.NotAfter.Sub(begin))))
}

// RenewerConfig configures a Renewer. All fields except Log are required.
type RenewerConfig struct {
	Identity *Identity
	// Files is where a new certificate is stored before it is used.
	Files *Files
	// Obtain asks a manager for a new certificate.
	Obtain func(ctx context.Context) (*Root, *Certificate, error)
	// Rand returns numbers in [0, 1).
	Rand func() float64
	// Log receives renewals at info level and failures at warn level.
	Log *slog.Logger
}

// Renewer renews a node's certificate before it expires and when its role changes.
type Renewer struct {
	cfg       RenewerConfig
	requested chan api.NodeRole // the latest role passed to Renew
}

// NewRenewer returns a renewer; Run does the work.
func NewRenewer(cfg RenewerConfig) *Renewer {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return &Renewer{cfg: cfg, requested: make(chan api.NodeRole, 1)}
}

// Renew triggers an immediate renewal, repeated until the certificate has role. It never
// blocks, and has no effect if that renewal is already in progress.
func (r *Renewer) Renew(role api.NodeRole) {
	for {
		select {
		case r.requested <- role:
			return
		default:
		}
		select { // drop the older request
		case <-r.requested:
		default:
		}
	}
}

// Run renews until ctx ends and returns its error.
func (r *Renewer) Run(ctx context.Context) error {
	var (
		requested bool // renew now, and until the certificate has role want
		want      api.NodeRole
		retry     = backoff.Backoff{Initial: retryFirst, Jitter: 0.25, Rand: r.cfg.Rand}
		due       = r.due()
		timer     = time.NewTimer(r.wait(due))
	)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case role := <-r.requested:
			if requested && role == want {
				continue // already in progress; keep the backoff
			}
			requested, want = true, role
			retry.Reset()
		case <-timer.C:
		}
		if !requested && r.valid() && r.cfg.Identity.now().Before(due) {
			timer.Reset(r.wait(due))
			continue
		}
		err := r.once(ctx)
		retry.Max = r.maxDelay(requested)
		switch {
		case err != nil:
			if ctx.Err() != nil {
				return ctx.Err()
			}
			delay := retry.Next()
			r.cfg.Log.WarnContext(ctx, "failed to renew node certificate", slog.Any("error", err), slog.Duration("retry", delay),
				slog.Time("expires", r.cfg.Identity.Certificate().NotAfter))
			timer.Reset(delay)
		case requested && r.cfg.Identity.Role() != want:
			timer.Reset(retry.Next())
		default:
			requested, due = false, r.due()
			retry.Reset()
			timer.Reset(r.wait(due))
		}
	}
}

func (r *Renewer) once(ctx context.Context) error {
	asked := r.cfg.Identity.Root()
	root, cert, err := r.cfg.Obtain(ctx)
	if err != nil {
		return err
	}
	if err := cert.Valid(r.cfg.Identity.now()); err != nil {
		return err
	}
	if err := r.cfg.Identity.Take(r.cfg.Files, asked, root, cert); err != nil {
		return err
	}
	r.cfg.Log.InfoContext(ctx, "renewed node certificate", slog.String("role", OU(cert.Role)), slog.Time("expires", cert.NotAfter))
	return nil
}

func (r *Renewer) due() time.Time { return RenewAt(r.cfg.Identity.Certificate(), r.cfg.Rand()) }

// valid reports whether the certificate is usable now. It may be not yet valid if the clock
// was ahead when it was issued.
func (r *Renewer) valid() bool {
	return r.cfg.Identity.Certificate().Valid(r.cfg.Identity.now()) == nil
}

func (r *Renewer) wait(due time.Time) time.Duration {
	if !r.valid() {
		return 0
	}
	return min(max(due.Sub(r.cfg.Identity.now()), 0), clockCheckInterval)
}

// maxDelay caps the backoff according to how urgent the renewal is.
func (r *Renewer) maxDelay(requested bool) time.Duration {
	if requested || !r.valid() {
		return retryUrgentMax
	}
	left := r.cfg.Identity.Certificate().NotAfter.Sub(r.cfg.Identity.now())
	return min(max(left/minAttempts, retryUrgentMax), retryMax)
}
