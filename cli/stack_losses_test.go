package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"skep/cli/command"
)

func TestDeployRefusesToLoseVariables(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write(".env", "DB_PASSWORD=one\nTOKEN=two\nLEVEL=debug\n")
		s.deploy(`services: {web: {image: web, environment: ["DB_PASSWORD=${DB_PASSWORD}", TOKEN, "LEVEL=${LEVEL:-}"]}}`, "--compose")
		s.remove(".env")
		const lost = "service app_web: it would lose the values of DB_PASSWORD, TOKEN, which are not set here"
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "! "+lost, "add --accept-loss DB_PASSWORD --accept-loss TOKEN\n")
		s.stack("deploy", "--compose").expect(t, command.ExitError, lost, "Nothing was changed")
		s.stack("deploy", "--compose", "--accept-loss", "TOKEN").expect(t, command.ExitError, "add --accept-loss DB_PASSWORD\n")
		s.expectTaskCount("app_web", 1)

		s.write(".env", "DB_PASSWORD=\nTOKEN=\n")
		s.stack("plan", "--compose").lacks(t, "lose", "Error")
		s.remove(".env")
		accepted := s.stack("deploy", "--compose", "--accept-loss", "TOKEN", "--accept-loss", "DB_PASSWORD")
		accepted.expect(t, command.ExitOK, "Warning: service app_web: accepted loss: it would lose the values of DB_PASSWORD, TOKEN")
		accepted.lacks(t, "set them")
		s.stack("plan", "--compose").expect(t, command.ExitOK, "No changes")

		s.write(".env", "DB_PASSWORD=one\nTOKEN=two\n")
		s.stack("deploy", "--compose").expect(t, command.ExitOK)
		s.ctl("stack", "rollback", "--yes", "app").expect(t, command.ExitOK, "is back at")
	})
}

func TestDeployFindsLostValuesInEveryField(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("base.yml", `services: {base: {image: web, environment: {A: "${INHERITED}"}}}`)
		s.write("web.env", "FROM_FILE=x${IN_FILE}\nPASSED\n")
		s.write("optional.env", "OPTIONAL=1\n")
		s.write(".env", "KEPT=1\nURL=db://${INNER}\n")
		lost := []string{"ARGUMENT", "CONTENT", "INHERITED", "INNER", "IN_FILE", "IN_LABEL", "PASSED", "VOLUME_PREFIX"}
		s.write("secret.env", strings.Join(lost, "=v\n")+"=v\n")
		envFiles := func(names ...string) []string {
			flags := []string{"--compose"}
			for _, name := range names {
				flags = append(flags, "--env-file", filepath.Join(s.dir, name))
			}
			return flags
		}
		s.deploy(`
services:
  web:
    extends: {file: base.yml, service: base}
    command: serve --key=${ARGUMENT}
    env_file: [web.env, {path: optional.env, required: false}]
    environment: {URL: "${URL}", B: "${KEPT:-$ARGUMENT}"}
    labels: ["host=${IN_LABEL}"]
    configs: [settings]
    volumes: ["data:/data"]
configs: {settings: {content: "key=${CONTENT}"}}
volumes: {data: {name: "${VOLUME_PREFIX}data"}}
`, envFiles("secret.env", ".env")...)
		s.remove("optional.env")
		var got []string
		for _, l := range s.plan(envFiles(".env")...).Losses {
			got = append(got, l.Name)
		}
		if want := "optional.env " + strings.Join(lost, " ") + " vdata"; strings.Join(got, " ") != want {
			t.Errorf("the losses are %q, want %s", got, want)
		}
	})
}

func TestDeployAllowsEditsAroundAnUnsetVariable(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `services: {web: {image: web, command: "serve %s ${OPTIONS}"}}`
		s.deploy(`services: {web: {image: web, command: "serve --one"}}`, "--compose")
		s.deploy(fmt.Sprintf(file, "--one --two"), "--compose")
		s.deploy(fmt.Sprintf(file, "--three"), "--compose")
	})
}

func TestDeployOfANewOptionalVariable(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `services: {web: {image: web, command: "sleep %s"}}`
		s.deploy(fmt.Sprintf(file, "9"), "--compose")
		s.write("stack.yml", fmt.Sprintf(file, "8 ${EXTRA}"))
		s.stack("deploy", "--compose").expect(t, command.ExitError, "it may lose the value of EXTRA", "write ${EXTRA:-}")
		s.deploy(fmt.Sprintf(file, "8 ${EXTRA:-}"), "--compose")
	})
}

func TestStackFileOnlyWarnsOfALoss(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("vars", "TOKEN=two\n")
		const file = `services: {web: {image: web, environment: [TOKEN]}}`
		s.deploy(file, "--env-file", filepath.Join(s.dir, "vars"))
		s.deploy(file).expect(t, command.ExitOK, "Warning: service app_web: it would lose the value of TOKEN", "with --env-file")
	})
}

func TestPlanWarnsOfOtherProjects(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const labels = "labels: {traefik.http.routers.%s.rule: 'Host(`a.example`)', traefik.http.routers.%[1]s.entrypoints: %s}"
		const file = "services: {db: {image: db}, %s: {image: %[1]s, expose: [80], %s}}"
		shop := fmt.Sprintf(file, "shop", fmt.Sprintf(labels, "shop", "web"))
		s.deploy(shop, "--compose").lacks(t, "another project", "same rule")
		planAsCopy := func() result {
			return s.ctl("stack", "plan", "--compose", "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml"), "copy")
		}
		planAsCopy().expect(t, command.ExitChanges, "! its Traefik router shop has the same rule as the service app_shop")
		s.write("stack.yml", fmt.Sprintf(file, "wiki", fmt.Sprintf(labels, "wiki", "internal")))
		planAsCopy().lacks(t, "same rule")
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "! these files look like another project", "app_shop")
		s.write("stack.yml", strings.Replace(shop, "image: db", "image: fork", 1))
		s.stack("plan", "--compose").lacks(t, "another project", "same rule")
	})
}

func TestPruneKeepsInactiveProfiles(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "services:\n  web: {image: web}\n  debug: {image: web, profiles: [debug]}\n"
		s.deploy(file+"  old: {image: web}\n", "--compose", "--profile", "debug")
		s.deploy(file, "--compose", "--prune").expect(t, command.ExitOK, "Removed service app_old", "app_debug: its profile is not selected")
		s.expectNames("service", "app_debug", "app_web")
		s.stack("plan", "--compose", "--prune").expect(t, command.ExitOK, "No changes")
	})
}

func TestTheEndOfAPasswordIsNotPrinted(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `services: {web: {image: web, environment: {A: "%s", B: "${B}"}}}`
		s.write(".env", "B=old")
		s.deploy(fmt.Sprintf(file, "old"), "--compose")
		s.write(".env", "B=X9$TAIL2")
		s.write("stack.yml", fmt.Sprintf(file, "$xTAIL1"))
		r := s.stack("deploy", "--compose")
		r.expect(t, command.ExitError, ".env:1: the text after a $", "a part of environment.A", "a part of environment.B")
		r.lacks(t, "TAIL")
		s.stack("deploy", "--compose", "--accept-loss", "environment.A", "--accept-loss", "environment.B").expect(t, command.ExitOK)
	})
}
