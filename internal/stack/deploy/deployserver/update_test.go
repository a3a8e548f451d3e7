package deployserver

import (
	"slices"
	"testing"

	"skep/api/skep"
)

func TestRolesInAnUpdate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		member
		want role
	}{
		"the proxy":                    {member{infrastructure: true, needed: true}, untouched},
		"a site":                       {member{hasSite: true, needed: true, updated: true}, startsFirst},
		"a database":                   {member{database: true, client: true}, keepsRunning},
		"a database with a site":       {member{database: true, hasSite: true}, startsFirst},
		"an updated database":          {member{database: true, updated: true}, startsFirst},
		"an updated one with a dump":   {member{database: true, updated: true, dumps: true}, keepsRunning},
		"Redis with a volume":          {member{database: true, savesOnExit: true}, startsFirst},
		"a server without depends_on":  {member{mayListen: true}, startsFirst},
		"a worker":                     {member{updated: true}, deferred},
		"a worker with a metrics port": {member{mayListen: true, client: true}, deferred},
	} {
		if got, _ := c.role(); got != c.want {
			t.Errorf("%s: got the role %d, want %d", name, got, c.want)
		}
	}
}

func TestRolesThatRuleOutAReturn(t *testing.T) {
	t.Parallel()
	web := member{name: "web", hasSite: true, needed: true, stoppable: true}
	for name, c := range map[string]struct {
		other          member
		stops, returns bool
	}{
		"a database with a dump":                 {member{database: true, dumps: true}, true, true},
		"a site with a dump":                     {member{hasSite: true, needed: true, dumps: true}, true, false},
		"a database with a site and a dump":      {member{database: true, hasSite: true, dumps: true}, true, false},
		"a backend with a dump":                  {member{needed: true, mayListen: true, dumps: true}, true, false},
		"a server that no site is known to need": {member{mayListen: true}, true, false},
		"a worker with a dump":                   {member{dumps: true}, true, false},
		"the proxy":                              {member{infrastructure: true, stoppable: true}, true, true},
		"an updated proxy":                       {member{infrastructure: true, stoppable: true, updated: true}, false, false},
	} {
		stages := &skep.UnattendedDeploy{Sites: []*skep.AwaitedSite{{Service: "web"}}}
		u := &skep.UnattendedUpdate{Draft: &skep.StackDeploy{Unattended: stages}}
		assignRoles(u, []member{web, c.other})
		if slices.Equal(u.Stopped, []string{"web"}) != c.stops || stages.Held != c.stops || (u.ReturnObstacle == "") != c.returns {
			t.Errorf("%s: got %v", name, u)
		}
	}
}

func TestOutcomeOfAnUpdate(t *testing.T) {
	t.Parallel()
	ended := func(outcome skep.StackDeploy_Outcome, atWork ...string) *skep.StackDeploy {
		return &skep.StackDeploy{Outcome: outcome, AtWork: atWork}
	}
	succeeded, failed, superseded := ended(skep.StackDeploy_SUCCEEDED), ended(skep.StackDeploy_FAILED), ended(skep.StackDeploy_SUPERSEDED)
	for name, c := range map[string]struct {
		deploy, undo *skep.StackDeploy
		started      bool
		want         skep.UnattendedUpdate_Outcome
	}{
		"it works":                      {succeeded, nil, true, skep.UnattendedUpdate_UPDATED},
		"the owner deploys":             {superseded, nil, true, skep.UnattendedUpdate_SUPERSEDED},
		"the owner hurries the undo":    {failed, superseded, true, skep.UnattendedUpdate_SUPERSEDED},
		"the owner changes a service":   {ended(skep.StackDeploy_CONFLICT), failed, true, skep.UnattendedUpdate_SUPERSEDED},
		"its first write is refused":    {ended(skep.StackDeploy_REFUSED), nil, false, skep.UnattendedUpdate_UNCHANGED},
		"a migration outlasts it":       {ended(skep.StackDeploy_TIMED_OUT, "web"), nil, true, skep.UnattendedUpdate_NEEDS_OWNER},
		"the undo works":                {failed, succeeded, true, skep.UnattendedUpdate_UNDONE},
		"the old version fails":         {failed, failed, true, skep.UnattendedUpdate_RETURNED},
		"it fails on untouched data":    {failed, failed, false, skep.UnattendedUpdate_NEEDS_OWNER},
		"it is still at work on that":   {failed, ended(skep.StackDeploy_TIMED_OUT, "db"), true, skep.UnattendedUpdate_NEEDS_OWNER},
		"the old version cannot return": {failed, ended(skep.StackDeploy_REFUSED), true, skep.UnattendedUpdate_NEEDS_OWNER},
	} {
		if got := outcomeOf(c.deploy, c.undo, c.started); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
