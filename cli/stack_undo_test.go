package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
)

func TestUndoKeepsAServiceOfARevisionThatFailedInPassing(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: 'web:1'}}")
		const withDatabase = "services: {web: {image: '%s'}, db: {image: 'web:db', deploy: {placement: {constraints: [node.labels.db==true]}}}}"
		s.write("stack.yml", fmt.Sprintf(withDatabase, "web:2"))
		_, wait := s.start("stack.yml", fmt.Sprintf(withDatabase, "web:2"))
		s.ctl("stack", "cancel", "app").expect(s.t, command.ExitOK)
		wait()
		s.ctl("node", "update", "m1", "--label-add", "db=true").expect(s.t, command.ExitOK)
		s.Wait(time.Minute)
		s.expectHistory("1 Deploy: Succeeded", "2 Deploy: Failed")

		s.write("stack.yml", fmt.Sprintf(withDatabase, "crash"))
		s.stack("deploy", "--atomic").expect(s.t, command.ExitFailed, "was rolled back to revision 2")
		s.expectImages("web=web:2", "db=web:db")
		s.expectTaskCount("app_db", 1)
	})
}

func TestUndoLeavesTheWorkOfOthers(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const others = "  api: {image: 'web:1'}\n  worker: {image: 'web:%d'}\n"
		s.deploy(fmt.Sprintf(orderedStack+others, 1, "web:1", 1))
		_, wait := s.start("stack.yml", fmt.Sprintf(orderedStack+others, 2, "crash", 2), "--atomic", "--prune")
		for _, commandLine := range []string{
			"service update -d app_api --image web:fixed",
			"service create app_new --image web --label com.docker.stack.namespace=app",
		} {
			s.ctl(strings.Fields(commandLine)...).expect(s.t, command.ExitOK)
		}
		wait().expect(s.t, command.ExitFailed, "app_web failed", "was rolled back")
		s.expectImages("db=slow:1", "web=web:1", "worker=web:1", "api=web:fixed")
		s.expectNames("service", "app_api", "app_db", "app_new", "app_web", "app_worker")

		// A change to a service that the deploy has written stops it. A new task stays, and a new size is merged.
		s.ctl("service", "update", "app_api", "--image", "web:1").expect(s.t, command.ExitOK)
		_, wait = s.start("stack.yml", fmt.Sprintf(orderedStack+others, 2, "web:2", 2), "--atomic")
		s.ctl("service", "update", "-d", "app_worker", "--image", "web:fixed").expect(s.t, command.ExitOK)
		s.ctl("service", "scale", "-d", "app_db=2").expect(s.t, command.ExitOK)
		wait().expect(s.t, command.ExitConflict, "service app_worker stays as it is", "except for what other clients have changed")
		s.expectImages("db=slow:1", "web=web:1", "worker=web:fixed")
		s.ctl("service", "ls", "--filter", "name=app_db").expect(s.t, command.ExitOK, "2/2")
	})
}

func TestUndoOfAServiceThatWasAddedToTheStackWhileFailing(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: 'web:1'}}")
		s.ctl("service", "create", "app_job", "--image", "crash", "--restart-condition", "none").expect(s.t, command.ExitFailed)
		s.ctl("service", "update", "-d", "app_job", "--label-add", "com.docker.stack.namespace=app").expect(s.t, command.ExitOK)
		s.Wait(time.Minute)
		s.deploy("services: {web: {image: 'web:2'}, job: {image: 'crash:2'}}", "--atomic", "--detach")
		s.ctl("stack", "wait", "app").expect(s.t, command.ExitFailed)
		s.expectImages("web=web:1")
	})
}

func TestUnchangedServiceUndoesNothing(t *testing.T) {
	t.Parallel()
	for name, broken := range map[string]string{"failing": "{image: crash}", "waiting": unplaceable} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.deploy("services: {web: {image: 'slow:1'}, old: {image: web}, broken: "+broken+"}", "--detach")
				s.Wait(11 * time.Minute)
				s.write("stack.yml", "services: {web: {image: 'slow:2'}, broken: "+broken+"}")
				r := s.stack("deploy", "--atomic", "--prune")
				r.expect(s.t, command.ExitFailed, "Removed service app_old", "service app_broken failed", "nothing was undone")
				r.lacks(s.t, "Rolling", "timed out")
				s.expectImages("web=slow:2")
			})
		})
	}
}

func TestLastGoodRevisionOutlastsTheBadOnes(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: 'web:1'}}")
		for i := range 11 {
			s.write("stack.yml", fmt.Sprintf("services: {web: {image: 'missing:%d'}}", i))
			s.stack("deploy").expect(s.t, command.ExitFailed, "run 'swarmctl stack rollback app'")
		}
		s.ctl("stack", "history", "app", "--diff", "2").expect(s.t, command.ExitNotFound, "it keeps 1, and 4 to 12")
		s.ctl("stack", "history", "app", "--diff", "4").expect(s.t, command.ExitError, "no longer kept")
		s.rollback().expect(s.t, command.ExitOK, "Stack app is back at revision 1")
	})
}

func TestRollbackIsAdvisedOnlyIfItHelps(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: crash}}")
		s.stack("deploy", "--atomic").expect(s.t, command.ExitFailed, "was rolled back")
		s.stack("deploy").lacks(s.t, "stack rollback") // only the undo has succeeded, and it has no services

		const file = "services: {web: {image: 'web:%d'}, db: {image: web, deploy: {placement: {constraints: [node.labels.db==true]}}}}"
		s.ctl("node", "update", "m1", "--label-add", "db=true").expect(s.t, command.ExitOK)
		s.deploy(fmt.Sprintf(file, 1))
		s.ctl("node", "update", "m1", "--label-rm", "db").expect(s.t, command.ExitOK)
		s.write("stack.yml", fmt.Sprintf(file, 2))
		r := s.stack("deploy", "--atomic")
		r.expect(s.t, command.ExitFailed, "nothing was undone")
		r.lacks(s.t, "stack rollback")
	})
}

func TestWrongSecretIsAdvisedACommandThatWorks(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "secrets: {password: {file: password}}\nservices: {web: {image: flaky, secrets: [password]}}"
		s.Machine("m1").Script = s.failWithSecret("app_password.v2")
		s.write("password", "right")
		s.deploy(file)
		s.write("password", "wrong")
		r := s.stack("deploy")
		r.expect(s.t, command.ExitFailed, "run 'swarmctl service rollback app_web'")
		r.lacks(s.t, "stack rollback")
		s.ctl("service", "explain", "app_web").lacks(s.t, "stack rollback")
		s.ctl("service", "rollback", "app_web").expect(s.t, command.ExitOK)
		s.ctl("stack", "ls").expect(s.t, command.ExitOK, "Converged")
	})
}

func TestRevertedMigrationDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--prune", "--atomic"} {
		t.Run(flag, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				const job = "{mode: replicated-job, restart_policy: {condition: none}}"
				runs := map[string]int{}
				s.Machine("m1").Script = s.countRuns(runs)
				s.deploy(fmt.Sprintf(migratingStack, "once:1", job, "web:1"))
				for _, image := range []string{"crash:2", "crash:3"} {
					s.write("stack.yml", fmt.Sprintf(migratingStack, image, job, "web:2"))
					s.stack("deploy", flag).expect(s.t, command.ExitFailed, "app_migrate failed")
				}
				s.deploy(fmt.Sprintf(migratingStack, "once:1", job, "web:3")).expect(s.t, command.ExitOK, "Updated service app_web")
				s.deploy(fmt.Sprintf(migratingStack, "once:1", job, "web:3"))
				s.ctl("job", "ls").expect(s.t, command.ExitOK, "1/1")
				s.deploy(fmt.Sprintf(migratingStack, "once:2", job, "web:3"))
				if runs["once:1"] != 1 || runs["once:2"] != 1 {
					s.t.Errorf("the runs are %v, want one of each", runs)
				}
				s.deploy(fmt.Sprintf(migratingStack, "once:1", job, "web:3")) // another run has succeeded since
				if runs["once:1"] != 2 {
					s.t.Errorf("the runs are %v, want a second of once:1", runs)
				}
			})
		})
	}
}

func (s *stackSwarm) failWithSecret(name string) func(*api.Task) fake.Script {
	return func(t *api.Task) fake.Script {
		if t.GetSpec().GetContainer().GetSecrets()[0].SecretName == name {
			return s.script(t)
		}
		return fake.Script{}
	}
}

// countRuns counts the tasks of each image that reach a node.
func (s *stackSwarm) countRuns(runs map[string]int) func(*api.Task) fake.Script {
	seen := map[string]bool{}
	return func(t *api.Task) fake.Script {
		if image := t.GetSpec().GetContainer().GetImage(); !strings.HasPrefix(image, "web") && !seen[t.Id] {
			seen[t.Id] = true
			runs[image]++
		}
		return s.script(t)
	}
}
