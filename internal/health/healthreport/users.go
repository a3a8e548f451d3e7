package healthreport

import (
	"time"

	"skep/api/skep"
	"skep/internal/access/users"
	"skep/internal/health/problem"
	"skep/internal/state"
)

// temporaryUser is the longest lifetime of a user that is meant to expire.
const temporaryUser = 2 * users.ExpiryNotice

// checkUsers reports the users and certificates that expire soon or have expired, which would stop a CI job.
func (h *check) checkUsers() {
	if h.Snapshot == nil {
		return
	}
	for r := range h.Snapshot.ResourcesOf(state.UserKind) {
		u, _ := state.UserOf(r)
		name, expiry := u.GetName(), u.GetExpiresAt().AsTime()
		if expiry.Sub(h.Now) > users.ExpiryNotice || expiry.Sub(u.GetCreatedAt().AsTime()) <= temporaryUser {
			h.checkOldCertificate(u)
			continue
		}
		h.report(finding{
			kind: problem.UserExpiring, about: ofName(name), worse: !expiry.After(h.Now),
			what: "user " + name + " " + h.expiryText(expiry), why: "the user port refuses the certificates of an expired user",
		})
	}
}

// checkOldCertificate reports a certificate that a renewal has superseded, if u still presents it.
func (h *check) checkOldCertificate(u *skep.User) {
	use := users.FirstToEnd(u, h.Now)
	name, expiry := u.GetName(), use.GetExpiresAt().AsTime()
	if use == nil || expiry.Sub(h.Now) > users.ExpiryNotice || !expiry.Before(u.GetExpiresAt().AsTime()) {
		return
	}
	h.report(finding{
		kind: problem.UserCertificateExpiring, about: ofName(name), worse: !expiry.After(h.Now),
		what: "a certificate that user " + name + " still uses " + h.expiryText(expiry),
		why:  "the user was renewed, but presented the old certificate " + durationText(h.Now.Sub(use.GetUsedAt().AsTime())) + " ago",
	})
}

func (h *check) expiryText(expiry time.Time) string {
	if left := expiry.Sub(h.Now); left > 0 {
		return "expires in " + durationText(left)
	}
	return "has expired"
}
