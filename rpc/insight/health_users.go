package insight

import (
	"time"

	"skep/api/skep"
	"skep/internal/state"
)

const (
	// userNotice is how long before a user's expiry the report warns.
	userNotice = 14 * 24 * time.Hour
	// temporaryUser is the longest lifetime of a user that is meant to expire.
	temporaryUser = 2 * userNotice
)

// checkUsers reports the users that expire soon or have expired, which would stop a CI job.
func (h *healthCheck) checkUsers() {
	if h.snapshot == nil {
		return
	}
	for r := range h.snapshot.ResourcesOf(state.UserKind) {
		u, _ := state.UserOf(r)
		name, expiry := u.GetName(), u.GetExpiresAt().AsTime()
		left := expiry.Sub(h.now)
		if left > userNotice || expiry.Sub(u.GetCreatedAt().AsTime()) <= temporaryUser {
			continue
		}
		what := "user " + name + " has expired"
		if left > 0 {
			what = "user " + name + " expires in " + durationText(left)
		}
		h.problem(ofName("user-expiring", name), skep.Problem_WARNING, what,
			"the user port refuses the certificates of an expired user",
			"run 'swarmctl user renew "+name+" --out DIR' and replace its files, or 'swarmctl user rm "+name+"'")
	}
}
