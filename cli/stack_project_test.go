package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/cli/command"
	"skep/internal/testing/fakeregistry"
)

// fromLaptop runs plan or deploy on the project in stack.yml, as if the swarm were remote.
func (s *stackSwarm) fromLaptop(verb string, flags ...string) result {
	remote := &command.Connection{GRPC: s.Machine(s.via).Socket(), Remote: true}
	args := []string{"stack", verb, "--compose", "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml"), "app"}
	return offline(s.t, remote, append(args, flags...)...)
}

func (s *stackSwarm) writeIn(name, content string) {
	s.t.Helper()
	if err := os.MkdirAll(filepath.Dir(filepath.Join(s.dir, name)), 0o700); err != nil {
		s.t.Fatal(err)
	}
	s.write(name, content)
}

func TestRelativeMountsKeepTheirKind(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		for _, name := range []string{"init.sql", "conf/a.conf", "site/index.html", "data/.gitkeep"} {
			s.writeIn(name, "x")
		}
		s.writeIn("site/empty", "")
		const file = `
services:
  db: {image: db, volumes: ["./data:/data", "./init.sql:/init.sql", "./conf:/conf"]}
  web: {image: web, volumes: ["./site:/site:ro", "./data:/shared:ro"]}
`
		s.write("stack.yml", file)
		s.fromLaptop("deploy").expect(t, command.ExitOK, "has converged", "new volume app_folder.data", "init.sql are read-only")
		s.ctl("volume", "claims").expect(t, command.ExitOK, "app_files.conf", "app_folder.data")
		s.writeIn("data/PG_VERSION", "17")
		s.fromLaptop("plan").expect(t, command.ExitOK, "No changes", "are not sent")
		s.stack("plan", "--compose").expect(t, command.ExitOK, "No changes")

		s.write("stack.yml", strings.ReplaceAll(file, "./data", "./renamed"))
		s.fromLaptop("deploy").expect(t, command.ExitError, "abandon its data in volume app_folder.data", "Nothing was changed")
		s.write("stack.yml", file)
		s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "app_files.conf", "app_folder.data")
	})
}

func TestFolderOfAManagerOutlastsItsStack(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		const file = `services: {db: {image: db, volumes: ["./data:/data"]}}`
		s.deploy(file, "--compose")
		s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
		onManager := filepath.Join(s.dir, "data")
		s.dir = t.TempDir()
		s.write("stack.yml", file)
		s.fromLaptop("deploy").expect(t, command.ExitOK, "stays "+onManager)
		s.ctl("service", "inspect", "app_db").expect(t, command.ExitOK, onManager)
	})
}

func TestFilesThatAServiceWritesAreNotSent(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("acme.json", "")
		s.writeIn("db/main", "SQLite format 3\x00")
		for i := range 101 {
			s.writeIn("src/"+strings.Repeat("a", i+1), "x")
		}
		for source, want := range map[string]string{
			"acme.json": "meant to write it", "db": "meant to write it", "src": "more than 100 files", "gone.yml": "create the file",
		} {
			s.write("stack.yml", `services: {db: {image: db, volumes: ["./`+source+`:/x"]}}`)
			s.fromLaptop("plan").expect(t, command.ExitError, want)
		}
	})
}

func TestNamesThatOnlyComposeAccepts(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		long := strings.Repeat("consumer-", 7) + "x"
		s.deploy("services:\n  "+long+": {image: web, networks: [a.b]}\n  web.1: {image: web, depends_on: ["+long+"]}\n"+
			"networks: {a.b: }", "--compose").expect(t, command.ExitOK, "is named app_web-1-", "is named app_a-b-")
	})
}

func TestPlanSaysHowAProjectDiffers(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `
services:
  proxy: {image: traefik, command: [--providers.docker], ports: [{published: 80, target: 80, mode: ingress}]}
  web:
    image: web
    scale: 2
    expose: [9000, 8080]
    healthcheck: {test: "curl http://web:8080"}
    labels: [traefik.http.routers.a.rule=Host(a), traefik.http.middlewares.a.ipallowlist.sourcerange=10.0.0.0/8]
  tidy: {image: once, deploy: {mode: replicated-job, labels: {skep.schedule: "*/90 * * * *"}}}
`)
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "it runs next on",
			"web-app.loadbalancer.server.port: 8080", "start_period: 5m", "ISOLATION IS LOST", "use --providers.swarm", "use localhost")

		s.deploy("services: {db: {image: db, healthcheck: {test: ok, start_period: 0s}}}", "--compose")
		s.write("stack.yml", "services: {db: {image: db, healthcheck: {test: ok}}}")
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "restarts only to get a start period")
		s.write("stack.yml", "services:\n  a:\n    labels:\n      skep.schedule: */5 * * * *\n")
		s.stack("plan").expect(t, command.ExitError, "put it in quotes")
		s.ctl("node", "prune", "--down-for", "30d").lacks(t, "invalid argument")
	})
}

func TestNestedMountsAreNotAbandoned(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const outer = "services:\n  web: {image: web, volumes: [./data:/data]}\n"
		const both = outer + "  db: {image: db, volumes: [./data/db:/db]}\n"
		s.write("stack.yml", both)
		s.fromLaptop("deploy").expect(t, command.ExitOK)
		s.ctl("service", "inspect", "app_web").expect(t, command.ExitOK, "app_folder.data.db", "/data/db")
		s.fromLaptop("plan").expect(t, command.ExitOK, "No changes")
		s.write("stack.yml", both+"  cache: {image: db, volumes: [./data/cache:/cache]}\n")
		s.fromLaptop("plan").expect(t, command.ExitError, "would hide part of the data")

		const refusal = "abandon the inner folder in volume app_folder.data.db"
		s.write("stack.yml", outer)
		s.fromLaptop("deploy").expect(t, command.ExitError, refusal, "Nothing was changed")
		s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
		s.write("stack.yml", strings.ReplaceAll(outer, "web:", "renamed:"))
		s.fromLaptop("plan").expect(t, command.ExitChanges, refusal, "--accept-loss app_folder.data.db")
		s.Wait(time.Minute)
		s.ctl("volume", "release", "app_folder.data.db").expect(t, command.ExitOK)
		s.fromLaptop("deploy").expect(t, command.ExitOK)
	})
}

func TestDotInAFolderNameIsNoSlash(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const current = "services:\n  db: {image: db, volumes: [./data:/data, ./data/old:/old, ./data/old/x:/x]}\n"
		s.write("stack.yml", current+"  old: {image: db, volumes: [./data.old:/data, ./data/old:/old]}\n")
		s.fromLaptop("deploy").expect(t, command.ExitOK, "new volume app_folder.data.old,", "new volume app_folder.data-old-")
		s.fromLaptop("plan").expect(t, command.ExitOK, "No changes")
		s.ctl("service", "rm", "app_old").expect(t, command.ExitOK)
		s.write("stack.yml", current)
		s.fromLaptop("plan").expect(t, command.ExitOK, "No changes")
		s.write("stack.yml", current+"  deep: {image: db, volumes: [."+strings.Repeat("/deep", 50)+":/data]}\n")
		s.fromLaptop("plan").expect(t, command.ExitError, "use a shorter path")
	})
}

func TestGlobalServiceGetsNoFolderVolume(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(`services: {db: {image: db, volumes: ["./data:/data"], deploy: {mode: global}}}`, "--compose")
		s.fromLaptop("plan").expect(t, command.ExitOK, "No changes")
		s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
		s.fromLaptop("plan").expect(t, command.ExitError, "written only by global services")
	})
}

func TestPullPolicyAndMovedTags(t *testing.T) {
	r := fakeregistry.New(t, fakeregistry.Behavior{Build: 1})
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		file := func(policy string) string {
			return "{services: {db: {image: " + r.Host + "/db, pull_policy: " + policy + ", volumes: [data:/data]}}, volumes: {data: }}"
		}
		flags := []string{"--compose", "--resolve-image", "always"}
		s.deploy(file("missing"), flags...)
		s.ctl("service", "inspect", "app_db").expect(t, command.ExitOK, fakeregistry.Digest(1))
		r.Set(fakeregistry.Behavior{Build: 2})
		for _, policy := range []string{"missing", "never"} {
			s.write("stack.yml", file(policy))
			s.stack("plan", flags...).expect(t, command.ExitOK, "No changes")
		}
		s.write("stack.yml", file("always"))
		s.stack("plan", flags...).expect(t, command.ExitChanges, "now names another image, which will run on the existing data")
	})
}

func TestStackConfigRefusesWhatAPlanWould(t *testing.T) {
	t.Parallel()
	s := &stackSwarm{t: t, dir: t.TempDir()}
	config := func(file string, flags ...string) result {
		s.write("stack.yml", file)
		return offline(t, &command.Connection{}, append([]string{"stack", "config", "-c", filepath.Join(s.dir, "stack.yml"), "app"}, flags...)...)
	}
	config(`{services: {a.b: {image: a}, e: {image: e, networks: [c.d]}}, networks: {c.d: }}`).
		expect(t, command.ExitError, `network name "app_c.d" is not valid`, `service name "app_a.b" is not valid`)
	config(`services: {a: {image: a, deploy: {mode: replicated-job, labels: {skep.schedule: "61 * * * *"}}}}`, "--compose").
		expect(t, command.ExitError, "stack.yml:1", "the minute")
	config(`services: {a: {build: ., healthcheck: {start_period: 5m}, configs: [c]}}`+"\nconfigs: {c: {content: x}}", "--compose").
		expect(t, command.ExitOK, "start_period: 5m")
	config(`services: {a: {build: {target: prod, args: {A: "${UNSET:-b}"}}}}`, "--compose").
		expect(t, command.ExitOK, "the image comes from 'docker build", "--build-arg=A=b --target=prod "+s.dir+"'")

	for want, file := range map[string]string{
		"already in use by service": `services: {a: {image: a, ports: ["80:80"]}, b: {image: b, ports: ["80:81"]}}`,
		"overlaps": `{services: {a: {image: a, networks: [m, n]}}, networks: {m: {ipam: {config: [subnet: 10.9.0.0/16]}}, ` +
			`n: {ipam: {config: [subnet: 10.9.1.0/24]}}}}`,
		"restarted whenever it exits": `services: {a: {image: a}, b: {image: b, depends_on: {a: {condition: service_completed_successfully}}}}`,
		"depends on the scheduled job": `services: {a: {image: a, deploy: {mode: replicated-job, labels: {skep.schedule: "@daily"}}}, ` +
			`b: {image: b, depends_on: [a]}}`,
		"the minute": `services: {a: {x-skep: {process: a}, deploy: {mode: replicated-job, labels: {skep.schedule: "61 * * * *"}}}}`,
	} {
		config(file).expect(t, command.ExitError, "stack.yml:1", want)
	}
	// Only a swarm knows its objects, plugins and address pool.
	config(`
services:
  a: {image: a, ports: ["80:80"], networks: [auto, fixed, outside], secrets: [outside, vault], configs: [outside]}
  b: {image: b, networks: [outside], secrets: [outside]}
networks: {auto: , fixed: {ipam: {config: [subnet: 10.0.0.0/9]}}, outside: {external: true}}
secrets: {outside: {external: true}, vault: {driver: vault}}
configs: {outside: {external: true}}
`).expect(t, command.ExitOK)

	const pinned = "services:\n  db: {image: db, networks: {default: {ipv4_address: 10.0.0.2}}}\n"
	const kept = "ipv4_address: 10.0.0.2"
	s.write("hosts", "10.0.0.2 db")
	config(pinned+"  web: {image: web, dns: 10.0.0.20}", "--compose").expect(t, command.ExitOK, "ipv4_address: ignored")
	config(pinned+`  web: {image: web, environment: [DB=10.0.0.2:5432]}`, "--compose").expect(t, command.ExitOK, kept)
	config(pinned+"  web: {image: web, volumes: [./hosts:/hosts]}", "--compose").expect(t, command.ExitOK, kept)
	config(pinned+"networks: {default: {external: true, name: lan}}", "--compose").expect(t, command.ExitOK, kept)
}
