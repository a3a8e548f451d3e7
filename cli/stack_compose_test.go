package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/cli/command"
	"skep/cli/output"
	"skep/model/template"
)

// offline runs swarmctl with a connection that it must not use.
func offline(t *testing.T, conn *command.Connection, args ...string) result {
	t.Helper()
	var out, errs bytes.Buffer
	code := run(t.Context(), command.NewApp(output.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}, conn), args)
	return result{code, out.String(), errs.String()}
}

func TestComposeProjectDeploysOnce(t *testing.T) {
	runStackSwarm(t, 1, 2, func(s *stackSwarm) {
		s.write(".env", "TAG=7\n")
		s.write("site.conf", "one")
		s.write("stack.yml", `
name: app
services:
  db: {image: "db:$TAG", volumes: ["data:/data"], ports: ["127.0.0.1:5432:5432"]}
  migrate: {image: once, depends_on: [db]}
  web:
    image: web
    environment: {FORMAT: "{{.Message}}"}
    volumes: ["./site.conf:/site.conf:ro", "./uploads:/uploads"]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: }
`)
		run := func(verb string) result {
			return s.ctl("stack", verb, "--compose", "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml"))
		}
		run("plan").expect(t, command.ExitChanges, "+ image: db:7", "port-forward app_db 5432:5432", "replicated-job")
		if _, err := os.Stat(filepath.Join(s.dir, "uploads")); err == nil {
			t.Error("plan created a folder")
		}
		run("deploy").expect(t, command.ExitOK, "Stack app has converged")
		if info, err := os.Stat(filepath.Join(s.dir, "uploads")); err != nil || !info.IsDir() {
			t.Errorf("deploy did not create the folder: %v", err)
		}
		run("plan").expect(t, command.ExitOK, "No changes")

		s.write("site.conf", "two")
		run("deploy").expect(t, command.ExitOK, ".v2", "Updated service app_web")
		s.expectTaskCount("app_migrate", 2)
		s.expectTaskCount("app_web", 2)
		for _, task := range s.tasks("app_web") {
			s.ctl("node", "inspect", task.NodeId).expect(t, command.ExitOK, s.via)
			c, err := template.New(task, template.Node{}).Container(task.Spec.GetContainer())
			if err != nil || c.Env[0] != "FORMAT={{.Message}}" {
				t.Errorf("the container gets %q, %v", c.GetEnv(), err)
			}
		}

		remote := &command.Connection{GRPC: s.Machine(s.via).Socket(), Remote: true}
		offline(s.t, remote, "stack", "plan", "--compose", "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml")).
			expect(t, command.ExitOK, "No changes", "as it was first deployed on a manager")
	})
}

func TestDeployInTheOtherModeWarns(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "services: {web: {image: web, restart: always}}"
		s.deploy(file).lacks(t, "last deployed")
		s.deploy(file, "--compose").expect(t, command.ExitOK, "app_web: last deployed without --compose")
		s.deploy(file, "--compose").lacks(t, "last deployed")
		s.stack("plan").expect(t, command.ExitChanges, "! last deployed with --compose")
		r := s.ctl("stack", "rollback", "--yes", "app")
		r.expect(t, command.ExitOK)
		r.lacks(t, "last deployed")
		s.stack("plan").expect(t, command.ExitOK, "No changes")
		s.expectTaskCount("app_web", 1)
	})
}

func TestStackFileAddsNoExposure(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const bound, isolated = `services: {db: {image: db, ports: ["127.0.0.1:5432:5432"]}}`, `services: {job: {image: job, network_mode: none}}`
		up := "swarmctl up -p app -f " + filepath.Join(s.dir, "stack.yml")
		for file, edit := range map[string]string{bound: "remove the address from the port", isolated: "remove network_mode"} {
			s.write("stack.yml", file)
			s.stack("plan").expect(t, command.ExitError, edit, up)
			s.stack("deploy").expect(t, command.ExitError, edit, up)
		}
		s.ctl("service", "ls").lacks(t, "app_")

		// What is open already, as after 'docker stack deploy', stays deployable.
		s.deploy(`services: {db: {image: db, ports: ["5432:5432"]}, job: {image: job}}`)
		s.deploy(strings.Replace(bound, "image: db", "image: 'db:2'", 1)).expect(t, command.ExitOK, "ISOLATION IS LOST: port 5432")
		s.deploy(isolated)
		s.write("stack.yml", strings.Replace(bound, "5432:5432", "6000:5432", 1))
		s.stack("deploy").expect(t, command.ExitError, "port 6000 opens on all addresses")
	})
}

func TestStackConfigNeedsNoSwarm(t *testing.T) {
	t.Parallel()
	s := &stackSwarm{t: t, dir: t.TempDir()}
	s.write(".env", "DATA=./data\nKEY=hidden\n")
	s.write("stack.yml", `{services: {db: {image: db, volumes: ["$DATA:/data"], secrets: [key]}}, secrets: {key: {environment: KEY}}}`)
	config := func(flags ...string) result {
		args := []string{"stack", "config", "--socket", filepath.Join(s.dir, "none"), "-c", filepath.Join(s.dir, "stack.yml")}
		return offline(t, &command.Connection{}, append(args, flags...)...)
	}
	config().expect(t, command.ExitError, "Warning: ", "KEY is set only in .env", "(also DATA)", "empty section between colons", "$DATA, which is not set")
	r := config("--env-file", filepath.Join(s.dir, ".env"))
	r.expect(t, command.ExitOK, "source: "+s.dir+"/data")
	r.lacks(t, "hidden")
	config("--compose", "-o", "json", "shop").expect(t, command.ExitOK, `"name": "shop"`, `"skep.stack.compose": "true"`)
	config("--ignore-unsupported").expect(t, command.ExitError, "needs --compose")

	s.write("stack.yml", `services: {vpn: {image: vpn, devices: [/dev/net/tun]}, app: {image: app, network_mode: "service:vpn"}}`)
	config("--compose", "shop").expect(t, command.ExitOK, "network_mode: service:vpn", "source: /dev/net/tun")
}

func TestRollbackAcrossModes(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.write("site.conf", "one")
		const file = `
services:
  db: {image: db, ports: ["127.0.0.1:5432:5432"], volumes: ["data:/data", "./site.conf:/site.conf:ro"]}
  offline: {image: web, network_mode: none}
  migrate: {image: once, deploy: {restart_policy: {condition: none}}}
  web: {image: web, depends_on: {migrate: {condition: service_completed_successfully}}}
volumes: {data: }
`
		s.deploy(strings.NewReplacer("127.0.0.1:", "", ", network_mode: none", "").Replace(file))
		s.deploy(file)
		s.stack("deploy", "--compose").expect(t, command.ExitError, "app_migrate", "mode", "Nothing was changed")
		s.ctl("service", "rm", "app_migrate").expect(t, command.ExitOK)
		s.deploy(file, "--compose")
		project := s.stackState("app")

		s.ctl("stack", "rollback", "--yes", "app").
			expect(t, command.ExitOK, "from before --compose, in which a loopback port is open", "it runs only once")
		s.ctl("service", "inspect", "app_db").expect(t, command.ExitOK, "5432")
		s.write("site.conf", "two")
		r := s.ctl("stack", "rollback", "--yes", "app")
		r.expect(t, command.ExitOK, "back at revision 2")
		r.lacks(t, "--compose")
		if got := s.stackState("app"); got != project {
			t.Errorf("got:\n%s\nwant:\n%s", got, project)
		}
		s.expectTaskCount("app_migrate", 1)
	})
}

func TestProjectIsRefusedIfItsNetworkCannotBecomeInternal(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "services: {db: {image: db}}\n"
		s.deploy(file, "--compose")
		s.write("stack.yml", file+"networks: {default: {internal: true}}")
		s.stack("deploy", "--compose").expect(t, command.ExitError, "stack.yml:2", "it exists without internal: true")
		s.stack("plan").expect(t, command.ExitChanges, "the change to internal is ignored")
	})
}

func TestProjectIsRefusedIfAnEngineIgnoresItsSecurityOptions(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.EngineVersion = "20.10.24"
		s.Workers(1)
		const file = "services: {web: {image: web, security_opt: [no-new-privileges]}}"
		s.write("stack.yml", file)
		s.stack("deploy", "--compose").expect(t, command.ExitError, "security_opt: has no effect on w1", "--ignore-unsupported")
		s.expectNames("service")
		s.deploy(file, "--compose", "--ignore-unsupported").expect(t, command.ExitOK, "security_opt: has no effect on w1")
	})
}
