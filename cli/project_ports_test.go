package cli

import (
	"strings"
	"testing"

	"skep/cli/command"
)

func TestProjectPortsAreHostPorts(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		const file = "services: {web: {image: web, restart: always, ports: ['8080:80']}}"
		s.deploy(file, "--compose").lacks(t, "mesh")
		s.ctl("service", "inspect", "app_web", "-o", "json").expect(t, command.ExitOK, `"skep.default-ports"`, `"HOST"`)
		s.stack("plan", "--compose").expect(t, command.ExitOK, "No changes")

		s.ctl("service", "scale", "app_web=3").expect(t, command.ExitError, "cannot have 3 replicas", "host port 8080", "mode: ingress")
		s.ctl("service", "scale", "app_web=2").expect(t, command.ExitOK)
		s.stack("plan", "--compose", "--preserve-scale").expect(t, command.ExitOK, "No changes")
		s.ctl("service", "scale", "app_web=1").expect(t, command.ExitOK)

		scaled := strings.Replace(file, "image: web", "image: web, scale: 2", 1)
		s.write("stack.yml", scaled)
		s.stack("deploy", "--compose").expect(t, command.ExitError, "port 8080 would be in the routing mesh", "app_web:host-ports")
		s.deploy(strings.Replace(scaled, "'8080:80'", "{published: 8080, target: 80, mode: ingress}", 1), "--compose")
		s.ctl("stack", "rollback", "--yes", "app").expect(t, command.ExitOK)
		s.write("stack.yml", file)
		s.stack("plan", "--compose").expect(t, command.ExitOK, "No changes")
	})
}

func TestFirstDeployPutsNoUnnamedPortIntoTheMesh(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		for setting, cause := range map[string]string{
			"scale: 2":               "it has several replicas",
			"deploy: {mode: global}": "it is global",
			"deploy: {update_config: {order: start-first}}": "it has order: start-first",
		} {
			s.write("stack.yml", "services: {web: {image: web, ports: ['8080:80'], "+setting+"}}")
			s.stack("deploy", "--compose").expect(t, command.ExitError, "port 8080 would be in the routing mesh, because "+cause, "app_web:host-ports")
		}
		s.ctl("service", "ls").lacks(t, "app_web")

		// A stack file has always meant the mesh, and a project may keep a port that is there.
		const file = "services: {web: {image: web, deploy: {replicas: 2}, ports: ['8080:80']}}"
		s.deploy(file).lacks(t, "mesh")
		s.deploy(file, "--compose").lacks(t, "mesh")
		s.write("stack.yml", strings.Replace(file, "'8080:80'", "'8080:80', '8081:81'", 1))
		s.stack("deploy", "--compose").expect(t, command.ExitError, "port 8081 would be in the routing mesh")
		s.deploy(strings.Replace(file, "'8080:80'", "'8080:80', {published: 8081, target: 81, mode: ingress}", 1), "--compose")
	})
}

func TestPortThatStaysInTheMeshIsReported(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		const note = "app_web publishes 8080 through the routing mesh"
		s.deploy("services: {web: {image: web, scale: 2, ports: ['8080:80']}}", "--compose", "--accept-loss", "app_web:host-ports")
		s.deploy("services: {web: {image: 'web:2', scale: 2, ports: ['8080:80']}}", "--compose").lacks(t, "mesh")
		s.ctl("cluster", "health").lacks(t, note)
		s.deploy("services: {web: {image: web, ports: ['8080:80']}}", "--compose")
		s.ctl("cluster", "health").expect(t, command.ExitOK, note)
		s.deploy("services: {web: {image: web, ports: [{published: 8080, target: 80, mode: ingress}]}}", "--compose")
		s.ctl("cluster", "health").lacks(t, note)
	})
}
