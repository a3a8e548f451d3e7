package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/cli/command"
)

func TestStackGroupsEqualWarnings(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		file := "services:\n"
		for i := range 12 {
			file += fmt.Sprintf("  s%02d: {container_name: old, privileged: true, %s\n", i, unplaceable[1:])
		}
		s.write("stack.yml", file+"  z: {image: web, pid: host}\n")
		r := s.stack("deploy", "--timeout", "10s")
		r.expect(s.t, command.ExitTimeout, "stack.yml:2: services.s00.container_name: ignored: ",
			"(also services.s01.container_name, services.s02.container_name, services.s03.container_name and 8 more)\n",
			"services.s03.privileged and 8 more; services.z.pid)\n",
			"Warning: services app_s00, app_s01, app_s02 and 9 more: 1 task cannot be placed",
			"to converge: 1/13 services\n  app_s00 0/1 running", "\n  and 3 more\n")
		if n := strings.Count(r.errs, "Warning:"); n != 3 {
			s.t.Errorf("got %d warnings, want 3:\n%s", n, r.errs)
		}
		r = s.stack("plan")
		r.expect(s.t, command.ExitOK, "# services app_s00, app_s01, app_s02 and 9 more: 1 task cannot be placed")
		r.lacks(s.t, "= service")
	})
}

func TestStackProgressInAPipeRepeatsOnlyWaits(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `
services:
  db: {image: slow}
  gpu: `+unplaceable+`
  web: {image: web, depends_on: {db: {condition: service_healthy}}}
`)
		r := s.stack("deploy", "--timeout", "70s")
		r.expect(s.t, command.ExitTimeout, "app: app_web waits for app_db", "app: app_db 1/1 running\n", "app: 2/3 services\n")
		if n := strings.Count(r.errs, "app: app_gpu 0/1 running"); n != 3 || !strings.Contains(r.errs, "; timeout in ") {
			s.t.Errorf("want the wait at once and every 30 seconds, with the time that is left:\n%s", r.errs)
		}
		seen := map[string]bool{}
		for line := range strings.Lines(r.errs) {
			if _, text, isProgress := strings.Cut(line, " app: "); isProgress && seen[text] {
				s.t.Errorf("%q is repeated in:\n%s", text, r.errs)
			} else {
				seen[text] = true
			}
		}
	})
}

func TestUpDoesNotWatchProvenTasksAgain(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: web, restart: always}}")
		s.everyday("up").expect(s.t, command.ExitOK, "verifying that tasks are stable")
		r := s.everyday("up")
		r.expect(s.t, command.ExitOK, "Nothing to change")
		r.lacks(s.t, "verifying")

		// Nothing has watched these.
		s.write("stack.yml", "services: {web: {image: web, restart: always}, api: {image: web, restart: always}}")
		s.stack("deploy", "--compose", "--detach").expect(s.t, command.ExitOK)
		s.Wait(time.Second)
		s.everyday("up").expect(s.t, command.ExitOK, "verifying that tasks are stable")
	})
}

func TestNetworksInPlansAndInspect(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `
services:
  web: {image: "web:%d", networks: [back, default]}
networks:
  back: {internal: true, ipam: {config: [{subnet: 10.9.0.0/24}]}}
`
		s.write("stack.yml", fmt.Sprintf(file, 1))
		s.stack("plan").expect(s.t, command.ExitChanges, "+ network app_back\n    + internal: true\n"+
			"    + ipam.config: [{subnet: 10.9.0.0/24}]\n+ network app_default\n+ service")
		s.deploy(fmt.Sprintf(file, 1))
		s.deploy(fmt.Sprintf(file, 2))
		s.ctl("service", "inspect", "app_web").expect(s.t, command.ExitOK, "Update:", " Completed\n",
			"Network:", " app_back, alias web, virtual IP 10.9.0.", "app_default")
	})
}

func TestTaskListsAndLogsOfAStack(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy(`
services:
  crash: {image: crash, deploy: {restart_policy: {delay: 1m}, placement: {constraints: [node.role==worker]}}}
  web: {image: web, deploy: {placement: {constraints: [node.role==manager]}}}
`, "--detach")
		s.ctl("service", "create", "-d", "outsider", "--image", "crash").expect(s.t, command.ExitOK)
		s.Wait(4 * time.Second)
		s.ctl("stack", "ps", "app").expect(s.t, command.ExitOK, "app_crash.1", "Ready", "last attempt failed: ", "7", "app_web.1")

		r := s.ctl("node", "ps", "w1")
		r.expect(s.t, command.ExitOK, "app_crash.1", "last attempt failed: ")
		r.lacks(s.t, "app_web", "Failed")
		s.ctl("node", "ps", "--all", "w1", "m1").expect(s.t, command.ExitOK, "Failed", "app_web.1")
		r = s.ctl("node", "ps")
		r.expect(s.t, command.ExitOK, "app_web.1")
		r.lacks(s.t, "app_crash")
		s.ctl("node", "ps", "nobody").expect(s.t, command.ExitNotFound)

		r = s.ctl("stack", "logs", "--tail", "2", "app")
		r.expect(s.t, command.ExitOK, "app_crash.1@w1 | line 31", "line 32")
		r.lacks(s.t, "line 30", "outsider")
		s.ctl("stack", "logs", "other").expect(s.t, command.ExitNotFound)
		s.ctl("stack", "logs", "").expect(s.t, command.ExitError, "empty")
	})
}

func TestTextPlanOfANewServiceLacksInternalLabels(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("site.conf", "listen 80")
		s.write("stack.yml", `
services:
  db: {image: db, volumes: ["data:/data", "tagged:/tagged", "./site.conf:/site.conf:ro"], labels: {team: a}, ports: ["127.0.0.1:5432:5432"]}
  web: {image: web, restart: always, healthcheck: {test: "true"}, ports: ["80:80"], depends_on: [db]}
volumes:
  data:
  tagged: {labels: {owner: "a, b"}}
`)
		r := s.everyday("plan")
		r.expect(t, command.ExitChanges, "+ labels.team: a", "+ volumes./data: {source: app_data, type: volume}\n", `volume_options.labels.owner: "a, b"}`)
		r.lacks(t, "com.docker.", "skep.stack.", "skep.loopback.ports")
		s.everyday("plan", "-o", "json").expect(t, command.ExitChanges, "volume_options.labels.com.docker.stack.namespace: app")
	})
}
