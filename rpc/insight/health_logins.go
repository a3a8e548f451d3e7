package insight

import (
	"fmt"

	"skep/api/skep"
)

// checkLogins reports the registry logins that do not work.
func (h *healthCheck) checkLogins() {
	const consequence = "a task cannot start on a node that lacks its image, as after a failover"
	for _, r := range h.refusedLogins {
		login := fmt.Sprintf("'swarmctl registry login %s'", r.Scope)
		switch names := r.Services; {
		case r.HelperError != nil:
			h.problem(ofName("login-helper-failing", r.Scope),
				skep.Problem_WARNING, "the credential helper for "+r.Scope+" fails",
				fmt.Sprintf("%v; %s", r.HelperError, consequence),
				"make the helper work on every manager, or replace it with "+login)
		case len(names) == 0:
			h.problem(ofName("login-refused", r.Scope),
				skep.Problem_WARNING, "the registry refuses the stored login for "+r.Scope,
				"it has expired or was revoked; "+consequence, "store a new one with "+login)
		default:
			h.problem(ofName("deployed-login-refused", r.Scope), skep.Problem_WARNING,
				fmt.Sprintf("%s refuses the login that was deployed with %s", r.Scope, someNames(names)),
				"it has expired or was revoked; "+consequence,
				"store a lasting one with "+login+", and deploy without --with-registry-auth from then on")
		}
	}
}
