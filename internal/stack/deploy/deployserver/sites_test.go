package deployserver

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/access/rights"
)

func TestOnlyAdminsSeeTheSitesOfOtherStacks(t *testing.T) {
	t.Parallel()
	for role, sees := range map[skep.Rights_Role]bool{skep.Rights_ADMIN: true, skep.Rights_DEPLOY: false} {
		d := &skep.StackDeploy{Sites: []*skep.AwaitedSite{{Host: "private.example", Foreign: true, Failure: "private.example fails"}}}
		adaptForeignSites(rights.With(t.Context(), &rights.Caller{UserID: "ann", Rights: &skep.Rights{Role: role}}), d)
		if strings.Contains(d.String(), "private") != sees || strings.Contains(d.Cause, "private") != sees {
			t.Errorf("%s got %v", role, d)
		}
	}
}
