package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/cli/command"
	"skep/model"
)

const filesStack = `
services:
  web: {image: web, configs: [conf], secrets: [password], deploy: {replicas: 2}}
  other: {image: web}
configs: {conf: {file: conf}}
secrets: {password: {file: password}}
`

func TestStackPlanShowsFieldsAndWritesNothing(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: web:1, environment: {TOKEN: first}, deploy: {replicas: 2}}, old: {image: web}}")
		s.stack("plan").expect(s.t, command.ExitChanges, "+ network app_default", "+ service app_web: starts 2 tasks", "+ image: web:1", "3 to create")
		s.stack("plan").lacks(s.t, "com.docker.stack", "deploy.name", "isolation")
		s.expectNames("service")
		s.expectNames("network")
		s.stack("deploy").expect(s.t, command.ExitOK, "Created network app_default", "Created service app_web", "Stack app has converged")
		s.stack("plan").expect(s.t, command.ExitOK, "No changes")
		s.ctl("service", "create", "outsider", "--image", "web", "--replicas", "0").expect(s.t, command.ExitOK)
		listed := s.ctl("stack", "services", "app")
		listed.expect(s.t, command.ExitOK, "app_old", "app_web", "2/2")
		listed.lacks(s.t, "outsider")
		s.ctl("stack", "services", "other").expect(s.t, command.ExitNotFound)

		s.write("stack.yml", `
services:
  web:
    image: web:1
    environment: {TOKEN: second}
    deploy: {replicas: 3, labels: {team: a}, placement: {constraints: [node.role==worker]}}
  big: {image: web, deploy: {replicas: 3, resources: {reservations: {memory: 40G}}}}
`)
		r := s.stack("plan", "--prune")
		r.lacks(s.t, "stays")
		r.expect(s.t, command.ExitChanges, "+ deploy.resources.reservations.memory: 40GiB",
			"! 1 task cannot be placed: no suitable node (insufficient resources",
			"~ service app_web: restarts 2 tasks, starts 1 task\n", "+ deploy.labels.team: a\n",
			"+ deploy.placement.constraints: [node.role==worker]  (restarts 1 task)\n", "~ deploy.replicas: 2 -> 3\n",
			"~ environment.TOKEN: [hidden] -> [hidden]  (restarts 2 tasks)\n", "- service app_old: stops 1 task",
			"1 to create, 1 to update, 1 to remove")
		r.lacks(s.t, "first", "second")
		s.stack("plan", "-o", "json").lacks(s.t, "first", "second", "revision", "REMOVE")
		s.stack("plan").expect(s.t, command.ExitChanges, "= service app_old\n    # it is not in the files and stays; --prune removes it")
		s.stack("plan", "--show-env").expect(s.t, command.ExitChanges, "first -> second")
	})
}

func TestStackPlanPredictsAFailingUpdate(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: web, deploy: {replicas: 3}}}")
		s.write("stack.yml", "services: {web: {image: web, deploy: {replicas: 3, resources: {reservations: {cpus: '100'}}}}}")
		s.stack("plan").expect(s.t, command.ExitChanges, "1 task cannot be placed", "the update would pause", "0 restart")
		s.stack("deploy", "--timeout", "1m").expect(s.t, command.ExitTimeout, "Warning: service app_web: 1 task cannot be placed",
			"timed out after 1m0s", "insufficient resources")
		s.write("stack.yml", "services: {web: {image: web, deploy: {replicas: 3}}}")
		s.stack("plan").lacks(s.t, "cannot be placed")
		s.stack("deploy").expect(s.t, command.ExitOK)
	})
}

func TestStackIsValidatedBeforeTheFirstWrite(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.ctl("service", "create", "app_taken", "--image", "web", "-p", "8080:80").expect(s.t, command.ExitOK)
		s.write("stack.yml", `services:
  a: {image: web}
  b: {image: web, ports: ["8080:80"]}
  c: {image: web, networks: [outside], secrets: [key]}
  taken: {image: web}
networks:
  outside: {external: true}
secrets:
  key: {external: true}
`)
		s.stack("deploy").expect(s.t, command.ExitError, "stack.yml:3: services.b", "already in use", "stack.yml:7: networks.outside", "was not found",
			"stack.yml:9: secrets.key", "services.taken", "outside this stack", "Nothing was changed")
		s.expectNames("service", "app_taken")
		s.expectNames("network")
	})
}

func TestStackDeployFollowsDependsOn(t *testing.T) {
	const file = `
services:
  db: {image: slow, healthcheck: {test: [CMD, ok]}}
  exporter: {image: web, depends_on: [db]}
  migrate:
    image: once:%d
    depends_on: {db: {condition: service_healthy}}
    deploy: %s
  web: {image: "web:%[1]d", depends_on: {migrate: {condition: service_completed_successfully}}}
`
	for name, oneShot := range map[string]string{"service": "{restart_policy: {condition: none}}", "job": "{mode: replicated-job}"} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 1, func(s *stackSwarm) {
				created := func(name string, i int) time.Time { return s.tasks(name)[i].Meta.CreatedAt.AsTime() }
				settled := func(name string, i int) time.Time { return model.StateChangedAt(s.tasks(name)[i]) }
				s.deploy(fmt.Sprintf(file, 1, oneShot)).expect(s.t, command.ExitOK, "app_web waits for app_migrate (service_completed_successfully)")
				if healthy := settled("app_db", 0); !created("app_exporter", 0).Before(healthy) || created("app_migrate", 0).Before(healthy) {
					s.t.Error("only the migration must wait for the database to be healthy")
				}
				if created("app_web", 0).Before(settled("app_migrate", 0)) {
					s.t.Error("web started before the migration completed")
				}
				s.stack("plan").expect(s.t, command.ExitOK)
				s.stack("deploy").lacks(s.t, "Updated", "Retrying")
				s.expectTaskCount("app_migrate", 1)

				s.deploy(fmt.Sprintf(file, 2, oneShot), "--detach")
				s.Wait(time.Second) // in fake time; --detach returns before the orchestrator creates the tasks
				last := len(s.tasks("app_migrate")) - 1
				if migration := s.tasks("app_migrate")[last]; migration.Spec.GetContainer().Image != "once:2" ||
					migration.Status.State != api.TaskState_COMPLETE || created("app_web", 1).Before(settled("app_migrate", last)) {
					s.t.Error("web was updated before the new migration completed")
				}
			})
		})
	}
}

func TestStackDeployExplainsAFailureAndResumes(t *testing.T) {
	for name, oneShot := range map[string]string{"service": "", "job": "mode: replicated-job, "} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 1, func(s *stackSwarm) {
				s.write("stack.yml", `
services:
  db: {image: web}
  migrate: {image: flaky, deploy: {`+oneShot+`restart_policy: {condition: none}}}
  web: {image: web, depends_on: {migrate: {condition: service_completed_successfully}}}
`)
				r := s.stack("deploy")
				r.expect(s.t, command.ExitFailed, "app_migrate failed", "7", "Last log lines of app_migrate", "| line 03", "| line 32", "Not deployed yet: app_web")
				r.lacks(s.t, "line 02", "\x1b", "[2J")
				s.expectNames("service", "app_db", "app_migrate")
				s.ctl("stack", "ls").expect(s.t, command.ExitOK, "app", "2", "1", "Failed", "app_migrate")

				s.write("partial.yml", "services: {db: {image: web}, migrate: {image: flaky, deploy: {"+oneShot+"restart_policy: {condition: none}}}}")
				s.stackFrom("partial.yml", "plan").expect(s.t, command.ExitOK, "No changes", "would start its failed services again")

				s.write("repaired", "")
				s.stack("deploy").expect(s.t, command.ExitOK, "Retrying service app_migrate", "Created service app_web")
				s.expectTaskCount("app_db", 1)
				s.stack("plan").expect(s.t, command.ExitOK)
			})
		})
	}
}

func TestStackDeployReportsAFailedUpdate(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "services: {web: {image: %s, deploy: {replicas: 2, update_config: {failure_action: %s}}}}"
		s.deploy(fmt.Sprintf(file, "web", "rollback"))
		s.write("stack.yml", fmt.Sprintf(file, "crash", "rollback"))
		s.stack("deploy").expect(s.t, command.ExitFailed, "was rolled back", "Task app_web.1: ", "| line 32")
		s.write("stack.yml", fmt.Sprintf(file, "missing", "pause"))
		s.stack("deploy").expect(s.t, command.ExitFailed, "update paused", "No such image: missing")
		s.stack("plan").expect(s.t, command.ExitChanges, "resumes the paused update")
		s.stack("deploy").expect(s.t, command.ExitFailed, "Resumed service app_web", "No such image: missing")
		s.deploy(fmt.Sprintf(file, "web", "pause"))
	})
}

func TestStackDeployContinuesWithoutAnOptionalDependency(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {cache: {image: missing}, web: {image: web, depends_on: {cache: {condition: service_healthy, required: false}}}}")
		s.stack("deploy").expect(s.t, command.ExitFailed, "Created service app_web", "No such image: missing")
		s.ctl("stack", "ps", "app", "--filter", "name=app_web").expect(s.t, command.ExitOK, "app_web.1", "Running  Running")
	})
}

func TestStackDeployIsNotBlockedByAnEarlierFailure(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `
services:
  broken: {image: missing}
  db: {image: "slow:%d"}
  web: {image: "web:%[1]d", depends_on: {db: {condition: service_healthy}}}
`
		s.write("stack.yml", fmt.Sprintf(file, 1))
		s.stack("deploy", "--timeout", "1m").expect(s.t, command.ExitFailed, "No such image: missing", "Not deployed yet: app_web")
		s.write("stack.yml", fmt.Sprintf(file, 2))
		s.stack("deploy", "--timeout", "1m").expect(s.t, command.ExitFailed, "Created service app_web", "No such image: missing")
	})
}

func TestStackVersionsSecretsAndConfigs(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("conf", "one")
		s.write("password", "hunter1")
		s.deploy(filesStack)
		s.write("conf", "two")
		s.write("password", "hunter2")
		r := s.stack("plan")
		r.expect(s.t, command.ExitChanges, "~ secret app_password: new version app_password.v2",
			"~ config app_conf: new version app_conf.v2", "app_web: restarts 2 tasks")
		r.lacks(s.t, "hunter", "app_other")
		s.deploy(filesStack)
		s.deploy(filesStack) // must not replace the rollback target
		s.expectNames("secret", "app_password", "app_password.v2")
		s.expectTaskCount("app_other", 1)
		if file := s.tasks("app_web")[3].Spec.GetContainer().Secrets[0]; file.SecretName != "app_password.v2" || file.GetFile().Name != "password" {
			s.t.Errorf("the new task has %v, want the new version under the old path", file)
		}

		s.ctl("service", "rollback", "app_web").expect(s.t, command.ExitOK)
		if got := s.tasks("app_web")[5].Spec.GetContainer().Configs[0].ConfigName; got != "app_conf" {
			s.t.Errorf("after the rollback the task uses %s", got)
		}
		s.deploy(filesStack).lacks(s.t, "new version")

		s.write("conf", "three")
		s.deploy(filesStack).expect(s.t, command.ExitOK, "new version app_conf.v3",
			"Removed unused secret app_password\n", "Removed unused config app_conf\n")
		s.expectNames("config", "app_conf.v2", "app_conf.v3")
		s.expectNames("secret", "app_password.v2")

		// docker stack deploy would recreate the first name, which must not move the service again.
		s.ctl("config", "create", "app_conf", s.dir+"/conf", "--label", model.StackLabel+"=app").expect(s.t, command.ExitOK)
		s.stack("plan").expect(s.t, command.ExitOK)

		s.ctl("stack", "rm", "app").expect(s.t, command.ExitOK, "Removed service app_web", "Removed config app_conf.v3",
			"Removed network app_default")
		s.expectTaskCount("", 0)
		s.expectNames("secret")
		s.ctl("stack", "rm", "app").expect(s.t, command.ExitNotFound)
		s.ctl("stack", "ps", "app").expect(s.t, command.ExitNotFound)
		s.deploy(filesStack)
		s.expectNames("config", "app_conf")
	})
}

func TestStackLeavesForeignObjectsAlone(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("conf", "one")
		s.write("password", "theirs")
		s.ctl("secret", "create", "app_password", s.dir+"/password").expect(s.t, command.ExitOK)
		s.write("password", "ours")
		s.write("stack.yml", filesStack)
		s.stack("deploy").expect(s.t, command.ExitError, "secrets.password", "outside this stack")
		s.ctl("secret", "rm", "app_password").expect(s.t, command.ExitOK)
		s.deploy(filesStack)
		s.ctl("service", "create", "guest", "--image", "web", "--network", "app_default").expect(s.t, command.ExitOK)
		s.ctl("stack", "rm", "").expect(s.t, command.ExitError, "empty")
		s.ctl("stack", "rm", "app").expect(s.t, command.ExitError, "not removed completely", `in use by service "guest"`)
		s.expectNames("secret")
		s.expectTaskCount("guest", 1)
	})
}

func TestStackDeployKeepsScaleAndForcedUpdates(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: web}}")
		s.ctl("service", "update", "app_web", "--force", "--replicas", "3").expect(s.t, command.ExitOK)
		s.stack("plan", "--preserve-scale").expect(s.t, command.ExitOK)
		s.stack("plan").expect(s.t, command.ExitChanges, "app_web: stops 2 tasks\n")
		s.deploy("services: {web: {image: web:2}}", "--preserve-scale")
		s.ctl("service", "ls").expect(s.t, command.ExitOK, "3/3", "web:2")
	})
}

func TestConcurrentStackDeploysConflict(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "services: {db: {image: slow}, web: {image: %s, depends_on: {db: {condition: service_healthy}}}}"
		s.write("stack.yml", fmt.Sprintf(file, "web:1"))
		s.write("later.yml", "services: {web: {image: web:2}}")
		first := make(chan result)
		go func() { first <- s.stack("deploy") }()
		s.Wait(5 * time.Second)
		s.stackFrom("later.yml", "deploy").expect(s.t, command.ExitOK)
		(<-first).expect(s.t, command.ExitConflict, "the deploy of revision 2 has taken over")
		s.expectTaskCount("app_web", 1)

		// A change to a service that the deployment has already written.
		s.write("stack.yml", "services: {db: {image: slow:2}, web: {image: web:3}}")
		go func() { first <- s.stack("deploy") }()
		s.Wait(10 * time.Second)
		s.stackFrom("later.yml", "deploy").expect(s.t, command.ExitOK)
		(<-first).expect(s.t, command.ExitConflict, "the deploy of revision 4 has taken over")
	})
}

func TestLargeStackThroughAFollowerAndALeaderChange(t *testing.T) {
	runStackSwarm(t, 3, 0, func(s *stackSwarm) {
		file := `
services:
  db: {image: slow, deploy: {placement: {constraints: [node.hostname==m3]}}}
  web: {image: web, configs: [c0, c1, c2, c3, c4], depends_on: {db: {condition: service_healthy}}}
configs:
`
		for i := range 5 {
			s.write(fmt.Sprint("c", i), strings.Repeat(fmt.Sprint(i), model.MaxConfigSize))
			file += fmt.Sprintf("  c%d: {file: c%[1]d}\n", i)
		}
		s.write("stack.yml", file)
		done := make(chan result)
		go func() { done <- s.stack("deploy") }()
		s.Wait(19 * time.Second)
		s.Machine("m1").Kill()
		(<-done).expect(s.t, command.ExitOK, "Created config app_c4", "Created service app_web")
	})
}

func TestPlanWithAChangedNetworkDoesNotMatch(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "services: {web: {image: web}}\n"
		s.deploy(file)
		s.deploy(file+"networks: {default: {attachable: true}}").expect(s.t, command.ExitOK, "the change to attachable is ignored")
		plan := s.stack("plan")
		plan.expect(s.t, command.ExitChanges, "The network app_default will still differ from the files")
		plan.lacks(s.t, "matches its files")
		s.write("stack.yml", file)
		s.stack("plan").expect(s.t, command.ExitOK, "matches its files")
	})
}

func TestStackRemoveDoesNotWaitForDownNodes(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy("services: {web: {image: web, deploy: {mode: global}}}")
		s.Machine("w1").Kill()
		s.ctl("stack", "rm", "app").expect(s.t, command.ExitOK, "Removed network app_default", "1 task on nodes that are down")
	})
}
