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

// slowToStop makes tasks of the image "db" take five seconds to stop.
func (s *stackSwarm) slowToStop() {
	for _, name := range s.Names() {
		s.Machine(name).Script = func(t *api.Task) fake.Script {
			if t.GetSpec().GetContainer().GetImage() == "db:latest" {
				return fake.Script{Stopping: 5 * time.Second}
			}
			return s.script(t)
		}
	}
}

// deployWatching runs deploy, and reports whether two services had a task on a node at the same time.
func (s *stackSwarm) deployWatching(one, other string, flags ...string) (_ result, together bool) {
	done := make(chan result, 1)
	go func() { done <- s.stack("deploy", flags...) }()
	for len(done) == 0 {
		s.Wait(100 * time.Millisecond)
		running := map[string]bool{}
		for _, t := range s.tasks("") {
			if state := t.Status.State; state >= api.TaskState_ASSIGNED && state <= api.TaskState_RUNNING {
				running[t.ServiceAnnotations.GetName()] = true
			}
		}
		together = together || (running[one] && running[other])
	}
	return <-done, together
}

func TestRenamedServiceStopsFirstOnlyIfItSharesSomething(t *testing.T) {
	t.Parallel()
	const last = "it is removed last, and runs beside the new services until then"
	for keys, note := range map[string]string{
		"volumes: ['data:/d']":                                 "both use volume app_data",
		"volumes: ['/srv/db:/d']":                              "both use path /srv/db",
		"ports: ['80:80']":                                     "both use port 80/tcp",
		"ports: [{target: 80, published: 80, mode: host}]":     "both use port 80/tcp",
		"deploy: {resources: {reservations: {memory: 40G}}}":   "it is removed early, to make room for app_new",
		"volumes: ['/var/run/docker.sock:/docker.sock']":       last,
		"volumes: ['data:/d:ro']":                              last,
		"deploy: {resources: {reservations: {memory: 1000M}}}": last,
	} {
		t.Run(keys, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				const file = "volumes: {data: {}}\nservices: {%s: {image: db, %s}}"
				s.slowToStop()
				s.deploy(fmt.Sprintf(file, "old", keys))
				s.write("stack.yml", fmt.Sprintf(file, "new", keys))
				plan := s.stack("plan", "--prune")
				plan.expect(s.t, command.ExitChanges, "- service app_old: stops 1 task", note, "Tasks: 0 restart, 1 start, 1 stop")
				plan.lacks(s.t, "cannot be placed")
				r, together := s.deployWatching("app_old", "app_new", "--prune")
				r.expect(s.t, command.ExitOK, "Removed service app_old", note)
				if together != (note == last) {
					s.t.Errorf("the old and the new task ran together: %t", together)
				}
				s.expectNames("service", "app_new")
			})
		})
	}
}

func TestRenamedServiceWaitsAfterAnInterruptedDeploy(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "volumes: {data: {}}\nservices: {%s: {image: db, volumes: ['data:/d']}}"
		s.slowToStop()
		s.deploy(fmt.Sprintf(file, "old"))
		s.write("stack.yml", fmt.Sprintf(file, "new"))
		s.stack("plan").expect(s.t, command.ExitChanges, "add --prune, which removes app_old", "it runs beside app_new, and both use volume app_data")
		s.stack("deploy", "--prune", "--timeout", "2s").
			expect(s.t, command.ExitTimeout, "app_new waits for app_old to stop", "Not deployed yet: app_new")
		r, together := s.deployWatching("app_old", "app_new", "--detach")
		if r.expect(s.t, command.ExitOK, "Created service app_new"); together {
			s.t.Error("the new task started while the old one was stopping")
		}
	})
}

func TestRenamedServiceStaysIfItsSuccessorHasNoImage(t *testing.T) {
	t.Parallel()
	for _, keys := range []string{"ports: ['80:80']", "volumes: ['data:/d']", "deploy: {resources: {reservations: {memory: 40G}}}"} {
		t.Run(keys, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				const file = "volumes: {data: {}}\nservices: {%s: {image: %s, %s}}"
				s.deploy(fmt.Sprintf(file, "old", "web", keys))
				s.write("stack.yml", fmt.Sprintf(file, "new", "missing", keys))
				for _, flag := range []string{"--detach=false", "--detach", "--atomic"} {
					r := s.stack("deploy", "--prune", flag)
					r.expect(s.t, command.ExitFailed, "service app_new was not deployed", "No such image: missing", "Not removed yet: app_old")
					r.lacks(s.t, "Removed service")
					s.expectNames("service", "app_old")
				}
			})
		})
	}
}

func TestRenamedServiceStaysIfNoNodeSuitsItsSuccessor(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {old: {image: web, ports: ['80:80']}}")
		s.write("stack.yml", "services: {new: {image: web, ports: ['80:80'], deploy: {placement: {constraints: [node.hostname==typo]}}}}")
		for _, commandLine := range []string{"plan", "deploy"} {
			s.stack(commandLine, "--prune").expect(s.t, command.ExitError, "it replaces the running service app_old, but no active node suits it")
		}
		s.expectNames("service", "app_old")
	})
}

func TestFailedMigrationPrunesNothing(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("volumes: {data: {}}\nservices: {old: {image: web, volumes: ['data:/d'], ports: ['80:80']}, extra: {image: web}}")
		s.write("stack.yml", `
volumes: {data: {}}
services:
  migrate: {image: flaky, volumes: ['data:/d'], deploy: {restart_policy: {condition: none}}}
  new:
    image: web
    volumes: ['data:/d']
    ports: ['80:80']
    depends_on: {migrate: {condition: service_completed_successfully}}
`)
		s.stack("deploy", "--prune").expect(s.t, command.ExitFailed, "Not deployed yet: app_new. Not removed yet: app_extra, app_old.")
		s.expectNames("service", "app_extra", "app_migrate", "app_old")
		s.write("repaired", "")
		s.stack("deploy", "--prune").expect(s.t, command.ExitOK, "Removed service app_old\nCreated service app_new\nRemoved service app_extra\n")
	})
}

func TestEarlierFailureDoesNotPreventPruning(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {broken: {image: missing}, old: {image: web}}")
		s.stack("deploy").expect(s.t, command.ExitFailed)
		s.write("stack.yml", "services: {broken: {image: missing}}")
		s.stack("deploy", "--prune").expect(s.t, command.ExitFailed, "Removed service app_old")
	})
}

func TestRenamedDatabaseDoesNotStartBesideItsOrphan(t *testing.T) {
	t.Parallel()
	const secondWriter, takenPort = "two writers can destroy the data", "port 5432/tcp is already in use by service app_old"
	for keys, refusal := range map[string]string{
		"volumes: ['data:/d']":                                 secondWriter,
		"volumes: ['./pg:/d']":                                 secondWriter,
		"ports: ['5432:5432']":                                 takenPort,
		"ports: [{target: 5432, published: 5432, mode: host}]": takenPort,
	} {
		t.Run(keys, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				const file = "volumes: {data: {}}\nservices: {%s: {image: db, restart: always, %s}%s}"
				s.write("stack.yml", fmt.Sprintf(file, "old", keys, ", mail: {image: mail}"))
				s.everyday("up").expect(s.t, command.ExitOK)
				s.write("stack.yml", fmt.Sprintf(file, "new", keys, ""))
				r := s.everyday("up")
				r.expect(s.t, command.ExitError, refusal, "--remove-orphans, which removes app_mail, app_old", "Nothing was changed")
				r.lacks(s.t, "another port")
				s.expectNames("service", "app_mail", "app_old")
				s.everyday("up", "--remove-orphans").expect(s.t, command.ExitOK)
				s.expectNames("service", "app_new")
			})
		})
	}
}

func TestOrphanCountsAsAWriterIfAStartWouldRunIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		keys    string
		refused bool
	}{
		"stopped":     {keys: "image: db, restart: always", refused: true},
		"no replicas": {keys: "image: db, restart: always, scale: 0"},
		"completed":   {keys: "image: once"},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				const file = "volumes: {data: {}}\nservices: {web: {image: web, restart: always}, %s: {volumes: ['data:/d'], %s}}"
				s.write("stack.yml", fmt.Sprintf(file, "old", c.keys))
				s.everyday("up").expect(s.t, command.ExitOK)
				s.Wait(time.Minute)
				s.everyday("stop").expect(s.t, command.ExitOK)
				successor := strings.TrimSuffix(c.keys, ", scale: 0")
				s.write("stack.yml", fmt.Sprintf(file, "new", successor))
				if !c.refused {
					s.everyday("up").expect(s.t, command.ExitOK)
					return
				}
				s.everyday("up").expect(s.t, command.ExitError, "would run again when the stack is started", "--remove-orphans, which removes app_old")
				s.everyday("up", "--remove-orphans").expect(s.t, command.ExitOK)
				s.expectNames("service", "app_new", "app_web")
			})
		})
	}
}

func TestWriterBesideAnOrphanIsNotAlwaysRefused(t *testing.T) {
	t.Parallel()
	const db = "{image: db, restart: always, volumes: ['data:/d']}"
	for name, c := range map[string]struct {
		services string
		flags    []string
	}{
		"accepted":      {"new: " + db, []string{"--accept-loss", "app:app_data"}},
		"unselected":    {"old: " + db + ", new: " + db, []string{"new"}},
		"another image": {"new: {image: backup, restart: always, volumes: ['data:/d']}", nil},
		"one-shot":      {"new: {image: db, volumes: ['data:/d'], deploy: {mode: replicated-job}, command: [once]}", nil},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.write("stack.yml", "volumes: {data: {}}\nservices: {old: "+db+"}")
				s.everyday("up").expect(s.t, command.ExitOK)
				s.write("stack.yml", "volumes: {data: {}}\nservices: {"+c.services+"}")
				r := s.everyday(append([]string{"plan"}, c.flags...)...)
				r.expect(s.t, command.ExitChanges)
				r.lacks(s.t, "To deploy anyway")
			})
		})
	}
}

func TestLastLineNamesTheWayBackFromARenamedProject(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "volumes: {data: {}}\nservices: {db: {image: db, restart: always, volumes: ['data:/d']}}")
		s.everyday("up").expect(s.t, command.ExitOK)
		r := s.everyday("up", "-pstore")
		r.expect(s.t, command.ExitOK, ", but store is a new stack, whose volumes have none of the data of app")
		if want := "run 'swarmctl stack rm store', and put 'name: app' at the top of the Compose file.\n"; !strings.HasSuffix(r.out, want) {
			s.t.Errorf("got\n%swant it to end with %s", r.out, want)
		}
		s.everyday("up", "-pstore").lacks(s.t, "new stack")
	})
}

func TestPortErrorNamesTheWayBackFromARenamedProject(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: web, restart: always, ports: ['8080:80']}}")
		s.everyday("up").expect(s.t, command.ExitOK)
		s.everyday("up", "-pstore").expect(s.t, command.ExitError, "port 8080", "put 'name: app' at the top of the Compose file instead")
		s.write("stack.yml", "services: {web: {image: other, restart: always, ports: ['8080:80']}}")
		r := s.everyday("up", "-pstore")
		r.expect(s.t, command.ExitError, "port 8080")
		r.lacks(s.t, "renamed")
	})
}
