package cli

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
)

// In these tests, the data of a stack is migrated. The scripts in test/engines add real backups.

const hubProject = `
services:
  hub: {image: '%s', restart: always, volumes: ["data:/data"]}
volumes: {data: {}}
`

// deployHub deploys hub:1, which crashes once a later version has started. hub:broken crashes itself.
func (s *stackSwarm) deployHub(project string) {
	var migrated atomic.Bool
	s.Machine("m1").Script = func(t *api.Task) fake.Script {
		image := t.GetSpec().GetContainer().GetImage()
		if strings.HasPrefix(image, "hub:") && image != "hub:1" {
			migrated.Store(true)
		}
		if image == "hub:broken" || image == "hub:1" && migrated.Load() {
			return fake.Script{Run: 200 * time.Millisecond, ExitCode: 7}
		}
		return s.script(t)
	}
	s.deploy(fmt.Sprintf(project, "hub:1"), "--compose")
}

func TestFailedUndoNamesTheWaysBackAndForward(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deployHub(hubProject)
		s.write("stack.yml", fmt.Sprintf(hubProject, "hub:broken"))
		advice := []string{
			"may have migrated the data", "'swarmctl stack rollback --with-data --to 1 app'",
			"'swarmctl stack rollback --to 2 app', and fix what made it fail",
		}
		s.everyday("up").expect(t, command.ExitFailed, append([]string{"failed too"}, advice...)...)
		s.Wait(time.Minute)
		for _, r := range []result{s.everyday("status"), s.ctl("status")} {
			r.expect(t, command.ExitOK, append([]string{"the data of stack app may have been migrated"}, advice...)...)
			r.lacks(t, "'swarmctl stack rollback app'")
		}
		health := s.ctl("cluster", "health")
		health.expect(t, command.ExitFailed, "failed, and so did its rollback")
		health.lacks(t, "'swarmctl stack rollback app'", "--with-data") // there is no backup

		// Further attempts with the older version end in the same way.
		s.rollback().expect(t, command.ExitError, advice...)
		s.rollback("--to", "1").expect(t, command.ExitFailed, advice...)
		s.write("stack.yml", fmt.Sprintf(hubProject, "hub:1"))
		s.everyday("up").expect(t, command.ExitFailed, advice...)
	})
}

func TestRollbackToAnOlderImageWarnsOfTheData(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deployHub(hubProject)
		s.deploy(fmt.Sprintf(hubProject, "hub:2"), "--compose")
		r := s.ctl("stack", "rollback", "app")
		r.expect(t, command.ExitError, "Warning: the older version of app_hub may refuse the data", "add --yes")
		r.lacks(t, "--with-data") // there is no backup

		r = s.rollback()
		r.expect(t, command.ExitFailed, "Revision 2 had a newer image of app_hub", "--with-data --to 1 app' returns the data to a backup, but cannot")
		r = s.paste(r.errs, "stack rollback --to", "--yes")
		r.expect(t, command.ExitOK, "is back at revision 2")
		r.lacks(t, "may refuse the data")
		s.everyday("status").lacks(t, "migrated")
	})
}

func TestNoAdviceOnTheDataOfAStackWithoutAny(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const project = "services: {hub: {image: '%s', restart: always}}"
		s.deployHub(project)
		s.deploy(fmt.Sprintf(project, "hub:2"), "--compose")
		r := s.rollback()
		r.expect(t, command.ExitFailed)
		r.lacks(t, "migrated")
		s.everyday("status").lacks(t, "migrated")
	})
}

func TestDataCountsAsNewerOnlyIfANewerImageHasRun(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(hubProject, "hub:1"), "--compose")
		expectNewer := func(revision uint64) {
			t.Helper()
			r, err := skep.NewStackHistoryClient(s.Machine(s.via).Socket()).ListRevisions(s.t.Context(), &skep.ListStackRevisionsRequest{Stack: "app"})
			if err != nil || r.NewerData.GetRevision() != revision {
				t.Errorf("got %v, %v; want revision %d", r.GetNewerData(), err, revision)
			}
		}
		s.write("stack.yml", fmt.Sprintf(hubProject, "missing:2"))
		s.everyday("up").expect(t, command.ExitFailed, "was rolled back")
		expectNewer(0)

		s.write("stack.yml", fmt.Sprintf(hubProject, "crash:3"))
		r := s.everyday("up")
		r.expect(t, command.ExitFailed, "was rolled back")
		r.lacks(t, "migrated") // the older version works
		s.everyday("status").lacks(t, "migrated")
		expectNewer(4)

		s.deploy(fmt.Sprintf(hubProject, "hub:1"), "--compose")
		expectNewer(0)
	})
}
