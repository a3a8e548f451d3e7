package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"skep/cli/command"
)

func TestStackCommandsNameTheirSubject(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write(".env", "A=1\n")
		s.write("stack.yml", `services: {web: {image: web}}`)
		s.write("more.yml", `services: {web: {image: "web:2"}}`)
		path := func(name string) string { return filepath.Join(s.dir, name) }
		expectFirst := func(r result, want string) {
			t.Helper()
			if first, _, _ := strings.Cut(r.errs, "\n"); first != "Stack app on the swarm"+want {
				t.Errorf("the first line of standard error is %q, want it to end with %q", first, want)
			}
		}
		expectFirst(s.stack("deploy", "--compose"), ", from "+path("stack.yml")+", "+path(".env"))
		for _, verb := range []string{"plan", "deploy"} {
			expectFirst(s.stack(verb, "--compose", "-c", path("more.yml")), ", from "+path("stack.yml")+", "+path("more.yml")+", "+path(".env"))
		}
		expectFirst(s.ctl("stack", "rollback", "--yes", "app"), "")
		expectFirst(s.ctl("stack", "rm", "app"), "")
	})
}

func TestDeployRepeatsNoNotes(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `
services:
  web:
    image: web
    container_name: site
    environment: ["A=$NOT_1", "B=$NOT_2", "C=$NOT_3", "D=$NOT_4", "E=$NOT_5"]
    deploy: {labels: {skep.typo: x}}
`
		notes := []string{"NOT_1 is not set", "becomes a network alias only", `label "skep.typo" has no effect`}
		s.write("stack.yml", file)
		first := s.stack("plan", "--compose")
		first.expect(t, command.ExitChanges, "    ! "+notes[2], notes[0], "(also NOT_2, NOT_3, NOT_4 and 1 more)", "Note: ", notes[1])
		s.stack("deploy", "--compose").expect(t, command.ExitOK, notes...)
		s.stack("plan", "--compose").lacks(t, "Warning", "!", "#")
		s.deploy(strings.Replace(file, "image: web", "image: web:2", 1), "--compose").lacks(t, "Warning:", "Note:")
		added := s.deploy(file+"    cpu_percent: 2\n", "--compose")
		added.expect(t, command.ExitOK, "cpu_percent")
		added.lacks(t, notes...)
		s.ctl("stack", "config", "--compose", "-c", filepath.Join(s.dir, "stack.yml"), "app").
			expect(t, command.ExitOK, notes[0], "NOT_5)", notes[1], notes[2])
	})
}

func TestDeployRemembersCompose(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "name: app\nservices: {base: {image: web}, web: {extends: base}}")
		unnamed := []string{"stack", "plan", "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml")}
		s.stack("plan").expect(t, command.ExitError, "add --compose")
		s.ctl(unnamed...).expect(t, command.ExitError, "an argument is missing")
		s.stack("deploy", "--compose").expect(t, command.ExitOK)
		s.stack("plan").expect(t, command.ExitOK, "No changes")
		s.stack("plan", "--ignore-unsupported").expect(t, command.ExitOK, "No changes")
		s.ctl(unnamed...).expect(t, command.ExitOK, "No changes")

		s.write("stack.yml", "services: {base: {image: web}, web: {image: web}}")
		s.stack("plan").expect(t, command.ExitChanges, "last deployed with --compose")
	})
}

func TestFirstDeployWatchesLikeAnUpdate(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `services: {web: {image: brief, deploy: {restart_policy: {condition: unless-stopped}}}}`)
		s.stack("deploy", "--compose").expect(t, command.ExitFailed, "app_web failed to converge")
		s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
		s.stack("deploy", "--compose", "--stable", "1s").expect(t, command.ExitOK, "has converged")
	})
}
