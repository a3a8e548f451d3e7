package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/health/problem"
)

// advisedCommand matches a command in advice. Its group holds the arguments.
var advisedCommand = regexp.MustCompile(`'swarmctl ([^']+)'`)

// paste runs the command in advice that starts with prefix, as a shell would if its words need no quoting.
func (s *stackSwarm) paste(advice, prefix string, more ...string) result {
	s.t.Helper()
	for _, match := range advisedCommand.FindAllStringSubmatch(advice, -1) {
		if strings.HasPrefix(match[1], prefix) {
			return s.ctl(append(strings.Fields(strings.ReplaceAll(match[1], `"`, "")), more...)...)
		}
	}
	s.t.Fatalf("no command starts with %q in: %s", prefix, advice)
	return result{}
}

// worstProblem returns the first warning of the health report, or nil.
func (s *stackSwarm) worstProblem() *skep.Problem {
	s.t.Helper()
	report := &skep.ClusterHealthResponse{}
	if err := protojson.Unmarshal([]byte(s.ctl("cluster", "health", "-o", "json").out), report); err != nil {
		s.t.Fatal(err)
	}
	for _, p := range report.Problems {
		// The machines of the fixture pose as Docker Engines.
		if kind, _ := problem.KindOf(p.Id); p.Severity >= skep.Problem_WARNING && kind != problem.UnpairedEngine {
			return p
		}
	}
	return nil
}

func TestDeclaredRemediesAreValidCommands(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		// The commands that would run ssh stop at a host that is not a URL.
		placeholders := strings.NewReplacer("DIR", s.t.TempDir(), "NODE", "absent", "ssh://USER@HOST", "absent", "upgrade", "upgrade absent")
		for _, kind := range problem.Kinds() {
			for _, match := range advisedCommand.FindAllStringSubmatch(kind.Remedy("absent"), -1) {
				if r := s.paste(placeholders.Replace(match[0]), ""); strings.Contains(r.errs, "--help") {
					s.t.Errorf("%v: %s is not a valid command: %s", kind, match[0], r.errs)
				}
			}
		}
	})
}

func TestPastedRemedyEndsItsProblem(t *testing.T) {
	t.Parallel()
	const web = "services: {web: {image: %s}, other: {image: %s}}"
	create := func(s *stackSwarm, flags string) {
		s.ctl(strings.Fields("service create web --detach "+flags)...).expect(s.t, command.ExitOK)
	}
	for name, c := range map[string]struct {
		managers int
		cause    func(*stackSwarm)
		title    string
		commands []string
	}{
		"lost worker": {1, func(s *stackSwarm) { s.Kill("w1") }, "node w1 is down", []string{"node rm"}},
		"lost manager": {4, func(s *stackSwarm) { s.Kill("m2") },
			"manager m2 is unreachable", []string{"node demote", "node rm"}},
		"drained node": {1, func(s *stackSwarm) {
			s.ctl("node", "drain", "w1").expect(s.t, command.ExitOK)
			create(s, "--image web --constraint node.hostname==w1")
		}, "service web is down", []string{"node activate"}},
		"given up": {1, func(s *stackSwarm) {
			create(s, "--image flaky --restart-condition none")
			s.Wait(time.Minute)
			s.write("repaired", "")
		}, "service web is down", []string{"service restart"}},
		"server that exited 0": {1, func(s *stackSwarm) {
			create(s, "--image once --restart-condition on-failure --label traefik.enable=true")
		}, "service web is down", []string{"service update"}},
		"failed update": {1, func(s *stackSwarm) {
			create(s, "--image web")
			s.Wait(time.Minute)
			s.ctl("service", "update", "web", "--image", "missing").expect(s.t, command.ExitFailed)
		}, "the update of service web is paused", []string{"service rollback"}},
		"failed deploy": {1, func(s *stackSwarm) {
			s.deploy(fmt.Sprintf(web, "web", "web"))
			s.write("stack.yml", fmt.Sprintf(web, "missing", "web:2"))
			s.stack("deploy").expect(s.t, command.ExitFailed)
			s.ctl("service", "explain", "app_web").lacks(s.t, "service rollback")
		}, "the update of service app_web is paused", []string{"stack rollback"}},
		"failed run": {1, func(s *stackSwarm) {
			s.ctl("job", "run", "dump", "--image", "flaky", "--label", "skep.schedule=@yearly").expect(s.t, command.ExitOK)
			s.ctl("job", "run", "dump").expect(s.t, command.ExitFailed)
			s.write("repaired", "")
		}, "the last run of job dump failed", []string{"job history", "job run"}},
		"data left behind": {1, func(s *stackSwarm) {
			s.deploy(fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname==w1]}"))
			s.deploy(fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname==m1]}"))
		}, "task app_db.1 left volume app_data behind", []string{"volume release"}},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, c.managers, 1, func(s *stackSwarm) {
				c.cause(s)
				s.Wait(time.Minute)
				p := s.worstProblem()
				if !strings.HasPrefix(p.GetWhat(), c.title) {
					s.t.Fatalf("got %v, want %q", p, c.title)
				}
				for _, commandLine := range c.commands {
					var confirmation []string
					if commandLine == "stack rollback" { // there is no terminal to ask on
						confirmation = []string{"--yes"}
					}
					s.paste(p.Next, commandLine, confirmation...).expect(s.t, command.ExitOK)
				}
				if s.Wait(time.Second); strings.Contains(s.ctl("cluster", "health", "-o", "json").out, p.Id) {
					s.t.Errorf("%s outlasts its remedy: %s", p.Id, p.Next)
				}
			})
		})
	}
}

func TestAdviceEndsAStuckRun(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.ctl("job", "run", "dump", "--image", "web", "--label", "skep.schedule=* * * * *").expect(s.t, command.ExitOK)
		s.Wait(3 * time.Minute)
		advice := strings.ReplaceAll(s.worstProblem().GetNext(), "DURATION", "1h")
		s.paste(advice, "job stop").expect(s.t, command.ExitOK)
		s.paste(advice, "service update").expect(s.t, command.ExitOK)
		s.ctl("cluster", "health").lacks(s.t, "is overdue")
	})
}

func TestSecretOfAPausedUpdateNamesTheWayOut(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("key", "one")
		s.ctl("secret", "create", "key", s.dir+"/key").expect(s.t, command.ExitOK)
		s.ctl("service", "create", "web", "--image", "web", "--replicas", "2", "--secret", "key").expect(s.t, command.ExitOK)
		s.ctl("service", "update", "web", "--secret-rm", "key", "--update-delay", "1m", "--detach").expect(s.t, command.ExitOK)
		s.Wait(time.Second)
		s.ctl("service", "pause", "web").expect(s.t, command.ExitOK)
		refusal := s.ctl("secret", "rm", "key")
		refusal.lacks(s.t, "wait for")
		s.paste(refusal.errs, "service resume").expect(s.t, command.ExitOK)
		s.ctl("secret", "rm", "key").expect(s.t, command.ExitOK)
	})
}

func TestServerThatExitsZeroIsDownForEveryClient(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		// The migration has the health check of its application, but is meant to exit.
		s.deploy(`
x-app: &app {image: once, healthcheck: {test: [CMD, "true"]}, deploy: {restart_policy: {condition: on-failure}}}
services:
  migrate: *app
  web: {<<: *app, depends_on: {migrate: {condition: service_completed_successfully}}}
`)
		s.Wait(time.Minute)
		const reason = "app_web.1: it exited with status 0 and will not be restarted"
		s.ctl("service", "ls", "--filter", "name=app_web").expect(s.t, command.ExitOK, "0/1", reason)
		s.ctl("service", "ls", "--filter", "name=app_migrate").expect(s.t, command.ExitOK, "0/1 (1 completed)")
		s.ctl("stack", "ls").expect(s.t, command.ExitOK, "Failed", reason)
		s.ctl("service", "explain", "app_web").expect(s.t, command.ExitOK, reason, "The service is down")
		s.ctl("service", "wait", "app_web").expect(s.t, command.ExitFailed, reason)
		s.ctl("cluster", "health").expect(s.t, command.ExitFailed, "Service app_web is down", "Critical: service app_web is down")
	})
}

func TestDeployOfAServerThatExitsZeroFails(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `
services:
  web: {image: once, deploy: {restart_policy: {condition: on-failure}, labels: {traefik.enable: "true"}}}
  db: {image: slow}
`)
		s.stack("deploy").expect(s.t, command.ExitFailed, "exited with status 0")
	})
}
