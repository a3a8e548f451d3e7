package cli

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/servicecmd"
)

func (r result) expectOutput(t *testing.T, want string) {
	t.Helper()
	if r.status != command.ExitOK || r.out != want {
		t.Errorf("got %+v, want the output %q", r, want)
	}
}

// withoutPairingWarning hides the warning that the fixture's managers always get.
type withoutPairingWarning struct{ grpc.ClientConnInterface }

func (c withoutPairingWarning) Invoke(ctx context.Context, method string, request, response any, o ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, request, response, o...)
	if h, ok := response.(*skep.ClusterHealthResponse); ok {
		h.Problems = slices.DeleteFunc(h.Problems, func(p *skep.Problem) bool { return strings.Contains(p.What, "unpaired") })
	}
	return err
}

func TestProjectStatus(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		status := func(flags ...string) result {
			return ctlOver(s.t.Context(), withoutPairingWarning{s.Machine(s.via).Socket()}, append(flags, "status")...)
		}
		s.write("stack.yml", fmt.Sprintf(everydayProject, 1, "web"))
		s.everyday("status").expect(t, command.ExitNotFound, "swarmctl up")
		s.everyday("up", "-m", "first").expect(t, command.ExitOK)
		status("-papp").expect(t, command.ExitOK, "Stack app: no problems", "db", "1/1", "m1", "revision 1", ": first", "Last backup: none")
		s.everyday("ps", "postgres").lacks(t, "web", "Error")
		s.ctlAs("eye", &skep.Rights{Role: skep.Rights_READ}, "status").
			expect(t, command.ExitOK, "The swarm: 1 problem", "unpaired", "app", "revision 1", "m1")
		ci := s.deployUser()
		ci("-p", "app", "status").expect(t, command.ExitOK, "not everything was checked", "Not checked: the health")

		s.ctl("service", "create", "-d", "broken", "--image", "crash").expect(t, command.ExitOK)
		s.Wait(3 * time.Minute)
		status("-papp").expect(t, command.ExitOK, "no problems", "The rest of the swarm has problems")
		status().expect(t, command.ExitOK, "1 problem", "broken", "next:", "STACK")
		ci("status").lacks(t, "broken", "no problems", "Error")

		s.everyday("stop", "web").expect(t, command.ExitOK)
		status("-papp").expect(t, command.ExitOK, "1 of 4 services stopped")
		s.everyday("ps", "--services").expectOutput(t, "db\nmail\n")
		s.ctl("service", "scale", "-d", "app_web=0").expect(t, command.ExitOK)
		status().lacks(t, "Stalled")
		status("-papp").expect(t, command.ExitOK, "no problems")
		s.ctl("service", "update", "-d", "app_mail", "--image", "crash").expect(t, command.ExitOK)
		s.Wait(3 * time.Minute)
		ci("-p", "app", "status").expect(t, command.ExitOK, "1 problem", "app_mail", "next:", "SERVICE")
	})
}

func TestAskingForUpdatesRestartsNothing(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const project = "services: {web: {image: '127.0.0.1:1/web:1', restart: always%s}}"
		s.write("stack.yml", fmt.Sprintf(project, ""))
		s.everyday("up").expect(t, command.ExitOK)
		s.everyday("status").lacks(t, "Next update")
		before := s.ctl("stack", "ps", "-q", "app")

		s.write("stack.yml", fmt.Sprintf(project, ", x-skep: {update: weekly}"))
		s.everyday("up").expect(t, command.ExitOK)
		s.Wait(time.Minute)
		s.everyday("status").expect(t, command.ExitOK, "Next update: 127.0.0.1:1/web:1 ", " at Sun ")
		s.ctl("stack", "ps", "-q", "app").expectOutput(t, before.out)
	})
}

func TestProjectLogs(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: crash, deploy: {restart_policy: {condition: none}}}}")
		s.everyday("up").expect(t, command.ExitFailed)
		s.everyday("logs", "--no-log-prefix", "-n1").expectOutput(t, "line 32 \x1b[2J\n")
		s.everyday("logs", "-n", "0", "web").expectOutput(t, "")
		s.everyday("logs", "--until", "1h").expectOutput(t, "")
		s.everyday("logs", "--until", "0s").expect(t, command.ExitOK, "web.1@m1 | line 01", "line 32")
		s.everyday("logs", "-n", "web").expect(t, command.ExitError, "neither a number")
	})
}

func TestProjectRun(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const project = `
services:
  db: {image: "127.0.0.1:1/db"}
  web: {image: web, depends_on: [db], environment: {V: "%d"}}
  tool: {image: "127.0.0.1:1/tool", pull_policy: never, profiles: [tools]}`
		// Without the grant, run does everything but start the task.
		ci := s.deployUser()
		run := func(args ...string) result {
			return ci(append([]string{"-f", filepath.Join(s.dir, "stack.yml"), "-papp", "run"}, args...)...)
		}
		s.write("stack.yml", fmt.Sprintf(project, 1))
		run("web").expect(t, servicecmd.ExitNoStatus, "'swarmctl up web'")
		s.everyday("up", "--no-deps", "web", "tool").expect(t, command.ExitOK)
		run("web").expect(t, servicecmd.ExitNoStatus, "'swarmctl up db'")
		s.everyday("up").expect(t, command.ExitOK)
		run("tool").expect(t, servicecmd.ExitNoStatus, "allow-exec")
		s.everyday("ps", "--services").expectOutput(t, "db\ntool\nweb\n")
		s.everyday("stop").expect(t, command.ExitOK)
		run("--no-deps", "web").lacks(t, "Warning")
		s.everyday("ps", "--services").expectOutput(t, "")
		s.write("stack.yml", fmt.Sprintf(project, 2))
		run("web", "ls", "-p").expect(t, servicecmd.ExitNoStatus, "the files differ in environment", "allow-exec")
		s.everyday("ps", "--services").expectOutput(t, "db\n")
		run("-p", "80:80", "web").expect(t, command.ExitError, "port-forward")
		run("--build", "web").expect(t, servicecmd.ExitNoStatus, "up --build web")
	})
}

func TestProjectCompletion(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {db: {image: db, volumes: ['data:/d']}, tool: {image: t, profiles: [x]}}\nvolumes: {data: }")
		s.everyday("up").expect(t, command.ExitOK)
		file := "-f " + filepath.Join(s.dir, "stack.yml")
		for line, want := range map[string]string{
			file + " up ": "db\ntool\n", file + " logs -f db ": "tool\n", file + " exec db ": "", "-p app stop ": "db\n",
			"service logs a": "app_db\n", "stack rm ": "app\n", "node drain ": "m1\n", "node pause ": "m1\n",
			"volume move ": "app_data\n", "volume move x --to ": "m1\n",
		} {
			if r := s.ctl(strings.Split("__complete "+line, " ")...); r.out != want+":4\n" {
				t.Errorf("%q: got %+v, want %q", line, r, want)
			}
		}
	})
}

func TestProjectStatusLeavesOutWhatTheProjectDoesNotUse(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		status := func(stack string) result {
			return ctlOver(s.t.Context(), withoutPairingWarning{s.Machine(s.via).Socket()}, "-p", stack, "status")
		}
		const other = `
services:
  db: {image: db, volumes: ["data:/data"], deploy: {placement: {constraints: [node.hostname==%s]}}}
volumes: {data: }`
		s.deploy("services: {web: {image: web, deploy: {placement: {constraints: [node.hostname==m1]}}}}")
		for _, node := range []string{"m1", "w1"} {
			s.write("other.yml", fmt.Sprintf(other, node))
			s.ctl("stack", "deploy", "--resolve-image", "never", "-c", filepath.Join(s.dir, "other.yml"), "other").expect(t, command.ExitOK)
		}
		status("other").expect(t, command.ExitOK, "1 problem", "left volume other_data behind on node m1")
		status("app").expect(t, command.ExitOK, "no problems", "The rest of the swarm has problems")

		s.ctl("service", "create", "-d", "caddy", "--image", "crash", "--network", "app_default", "--publish", "443:443").expect(t, command.ExitOK)
		s.Wait(3 * time.Minute)
		status("app").expect(t, command.ExitOK, "1 problem", "service caddy")
		status("other").lacks(t, "caddy")
	})
}

func TestGlobalServiceIsListedWithTheTaskOfADownNode(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		const file = "services: {agent: {image: %s, deploy: {mode: global}}}"
		s.deploy(fmt.Sprintf(file, "one")).expect(t, command.ExitOK)
		s.Machine("w1").Kill()
		s.Wait(time.Minute)
		s.ctl("service", "ls").expect(t, command.ExitOK, "1/2 (1 unknown)", "node w1 is down")
		s.ctl("-p", "app", "status").expect(t, command.ExitOK, "node w1 is down", "1/2 (1 unknown)")
		whole := s.ctl("status")
		whole.expect(t, command.ExitOK, "node w1 is down")
		whole.lacks(t, "has not converged")
		s.deploy(fmt.Sprintf(file, "two")).expect(t, command.ExitOK)

		s.ctl("node", "rm", "w1").expect(t, command.ExitOK)
		s.ctl("service", "ls").lacks(t, "unknown")
	})
}
