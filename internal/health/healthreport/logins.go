package healthreport

import (
	"fmt"

	"skep/internal/health/problem"
)

// checkLogins reports the registry logins that do not work.
func (h *check) checkLogins() {
	const consequence = "a task cannot start on a node that lacks its image, as after a failover"
	for _, r := range h.RefusedLogins {
		f := finding{about: ofName(r.Scope), why: "it has expired or was revoked; " + consequence}
		switch {
		case r.HelperError != nil:
			f.kind, f.what = problem.LoginHelperFailing, "the credential helper for "+r.Scope+" fails"
			f.why = fmt.Sprintf("%v; %s", r.HelperError, consequence)
		case len(r.Services) == 0:
			f.kind, f.what = problem.LoginRefused, "the registry refuses the stored login for "+r.Scope
		default:
			f.kind = problem.DeployedLoginRefused
			f.about.services = r.Services
			f.what = fmt.Sprintf("the registry %s refuses the login that was deployed with %s", r.Scope, someNames(r.Services))
		}
		h.report(f)
	}
}
