package move

import (
	"cmp"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/model"
)

type swarm = *backuptest.Swarm

// readsFolder ends a service that Skep has pinned to node a.
const readsFolder = " /conf:ro skep.backup.paths=/conf node.id==a skep.stack.compose=true"

func TestGroup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ services, volumes, users string }{
		"one volume":                   {"db a data; web a files", "data", "db"},
		"the other volumes of a user":  {"db a data log", "data log", "db"},
		"a chain of shared volumes":    {"db a data log; shipper a log spool; mail a spool", "data log spool", "db mail shipper"},
		"the same name on other nodes": {"db a data; web b data files", "data", "db"},
		"a shared folder":              {"db a data" + readsFolder + "; web a" + readsFolder, "data", "db web"},
		"a job that follows":           {"db a data; dump job data dumps; sync a dumps", "data dumps", "db dump sync"},
		"a job that runs elsewhere":    {"db a data; dump job data node.hostname==b", "data", "db"},
	} {
		g := newSurvey(backuptest.New(t, c.services).Store.Read()).groupOf("a", "data")
		if volumes, users := strings.Join(g.volumes, " "), strings.Join(g.services, " "); volumes != c.volumes || users != c.users {
			t.Errorf("%s: got the volumes %q and the services %q", name, volumes, users)
		}
	}
}

func TestAgainst(t *testing.T) {
	t.Parallel()
	drain := func(n *api.Node) { n.Spec.Availability = api.NodeSpec_DRAIN }
	reserve := func(has int64) func(swarm) {
		return func(s swarm) {
			s.SetMemory("b", has)
			s.Reserve(4)
		}
	}
	for name, c := range map[string]struct {
		services, to string
		arrange      func(swarm)
		phase        skep.VolumeMove_Phase
		want         string
	}{
		"nothing":                    {services: "db a data"},
		"the source is down":         {services: "db a data", arrange: func(s swarm) { s.Lose("a") }, want: "node a is down"},
		"the destination is down":    {services: "db a data", arrange: func(s swarm) { s.Lose("b") }, want: "node b is down"},
		"the destination is drained": {services: "db a data", arrange: func(s swarm) { s.EditNode("b", drain) }, want: "takes no new tasks"},
		"it has no swarmd":           {services: "db a data", to: "plain", want: "not a Docker Engine with swarmd"},
		"it was removed":             {services: "db a data", to: "gone", want: "was removed"},
		"a constraint":               {services: "db a data node.hostname==a", want: "does not meet the constraints"},
		"a pin of Skep":              {services: "db a data" + readsFolder},
		"the user's own pin":         {services: "db a data node.id==a" + readsFolder, want: "does not meet the constraints"},
		"a bind mount":               {services: "db a data /srv", want: "keeps data in bind mount /srv"},
		"a global service":           {services: "db a data; agent global data", want: "global service agent"},
		"another replica's volume":   {services: "db a,b data", want: "db.2 has its own volume data"},
		"a further volume":           {services: "db a data log", want: "now also use volume log"},
		"no claim":                   {services: "db a log", want: "no longer claimed"},
		"room":                       {services: "db a data; web b files", arrange: reserve(8)},
		"no room":                    {services: "db a data; web b files", arrange: reserve(7), want: "no room"},
		"a task that is stopping":    {services: "db a data", phase: skep.VolumeMove_STOPPING},
		"a task in the last pass":    {services: "db a data", phase: skep.VolumeMove_VERIFYING, want: "a task has started on node a"},
	} {
		s := backuptest.New(t, c.services)
		if c.arrange != nil {
			c.arrange(s)
		}
		to := cmp.Or(c.to, "b")
		got := newSurvey(s.Store.Read()).against(&skep.VolumeMove{
			From: &skep.MoveEndpoint{NodeId: "a", Hostname: "a"}, To: &skep.MoveEndpoint{NodeId: to, Hostname: to},
			Volumes: []*skep.MovedVolume{{Name: "data"}}, Phase: c.phase,
		})
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRetries(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		phase    skep.VolumeMove_Phase
		kind     model.Kind
		attempts int
		want     bool
	}{
		"a lost connection": {skep.VolumeMove_COPYING, model.Unavailable, maxAttempts - 1, true},
		"too many of those": {skep.VolumeMove_COPYING, model.Unavailable, maxAttempts, false},
		"a refusal":         {skep.VolumeMove_SWITCHING, model.Precondition, 1, false},
		"an older swarmd":   {skep.VolumeMove_COPYING, model.Unimplemented, 1, false},
		"any cleanup":       {skep.VolumeMove_ENDED, model.Precondition, maxAttempts, true},
	} {
		if got := retries(&skep.VolumeMove{Phase: c.phase}, model.Errorf(c.kind, "it failed"), c.attempts); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
