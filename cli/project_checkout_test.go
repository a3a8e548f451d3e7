package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/testing/testcluster"
)

// git runs git in the project's folder.
func (s *stackSwarm) git(args ...string) {
	s.t.Helper()
	if out, err := exec.Command("git", append([]string{"-C", s.dir}, args...)...).CombinedOutput(); err != nil {
		s.t.Fatalf("git %v: %v: %s", args, err, out)
	}
}

// remotely runs swarmctl as on a computer outside the swarm.
func (s *stackSwarm) remotely(args ...string) result {
	return offline(s.t, &command.Connection{GRPC: s.Machine(s.via).Socket(), Remote: true}, args...)
}

func (s *stackSwarm) rename(from, to string) {
	s.t.Helper()
	if err := os.Rename(from, to); err != nil {
		s.t.Fatal(err)
	}
}

func TestUpRefusesANewCloneAtThePathOfAMovedProject(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		top := s.dir
		s.dir = filepath.Join(top, "shop", "docker")
		storage := filepath.Join(s.dir, "storage")
		clone := func() {
			s.writeIn("stack.yml", `services: {web: {image: web, volumes: ["./storage:/storage", "./conf:/conf:ro", "./logs:/logs"]}}`)
			s.writeIn("storage/public/default.png", "x")
			s.writeIn("conf/app.conf", "x")
		}
		// replaceClone returns the former storage.
		replaceClone := func(name string) string {
			s.rename(filepath.Join(top, "shop"), filepath.Join(top, name))
			clone()
			return filepath.Join(top, name, "docker", "storage")
		}
		clone()
		s.everyday("up").expect(t, command.ExitOK)

		s.writeIn("conf/obsolete.conf", "x")
		s.writeIn("logs/.gitkeep", "")
		replaceClone("shop.unused")
		s.everyday("up").expect(t, command.ExitOK)

		s.writeIn("storage/public/upload.png", "x")
		s.everyday("stop").expect(t, command.ExitOK)
		former := replaceClone("shop.old")
		s.everyday("plan").expect(t, command.ExitChanges, "was moved to "+former)
		s.everyday("up").expect(t, command.ExitError, storage+" was moved to "+former, "lacks "+storage+"/public/upload.png",
			"before any restart", `Nothing was changed. To deploy anyway, add --accept-loss "app_web:/storage"`+"\n")
		s.writeIn("storage/public/upload.png", "x")
		s.everyday("up").expect(t, command.ExitOK)
		s.remove("storage/public/upload.png") // the copy in shop.old no longer matters
		s.everyday("up").expect(t, command.ExitOK)

		s.writeIn("storage/orders", "x")
		s.write("stack.yml", `services: {web: {image: "web:2", volumes: ["./storage:/storage", "./conf:/conf:ro", "./logs:/logs"]}}`)
		s.everyday("up").expect(t, command.ExitOK)
		replaceClone("shop.older")
		s.everyday("up").expect(t, command.ExitError, "lacks "+storage+"/orders")
		s.everyday("up", "--accept-loss", "app_web:/storage").expect(t, command.ExitOK, "accepted loss")
		s.everyday("rollback", "-y").expect(t, command.ExitOK)
		s.everyday("up").expect(t, command.ExitOK)

		s.writeIn("storage/invoices", "x")
		s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
		replaceClone("shop.removed")
		s.everyday("up").expect(t, command.ExitError, "lacks "+storage+"/invoices")
		if err := os.RemoveAll(filepath.Join(top, "shop.removed")); err != nil {
			t.Fatal(err)
		}
		s.everyday("up").expect(t, command.ExitOK)
	})
}

func TestAnotherCheckoutIsNoMovedFolder(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		top := s.dir
		upFrom := func(checkout, image string) result {
			s.dir = filepath.Join(top, checkout)
			s.writeIn("stack.yml", `services: {web: {image: "`+image+`", volumes: ["./storage:/storage"]}}`)
			s.writeIn("storage/public/"+checkout, "x")
			return s.everyday("up")
		}
		upFrom("shop", "web:1").expect(t, command.ExitOK)
		upFrom("next", "crash:1").expect(t, command.ExitFailed)
		upFrom("shop", "web:1").expect(t, command.ExitOK)

		upFrom("third", "web:2").expect(t, command.ExitOK)
		s.everyday("rollback", "-y").expect(t, command.ExitOK)
		upFrom("shop", "web:1").expect(t, command.ExitOK)
	})
}

func TestRunAcceptsALoss(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `services: {web: {image: web}, tool: {image: "127.0.0.1:1/tool", pull_policy: never, profiles: [tools], volumes: ["./site:/www:ro"]}}`)
		s.writeIn("site/.env", "A=1")
		run := []string{"-f", filepath.Join(s.dir, "stack.yml"), "-papp", "run"}
		s.remotely(append(run, "tool")...).expect(t, 125, `add --accept-loss "app_tool:/www"`)
		s.remotely(append(run, "--accept-loss", "app_tool:/www", "tool")...)
		s.ctl("service", "ls").expect(t, command.ExitOK, "app_tool")
	})
}

func TestUpRefusesAProjectOfAnotherRepository(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const (
			shop = `{services: {db: {image: db, volumes: ["data:/data"]}, shop: {image: "shop:%d"}}, volumes: {data: }}`
			blog = `{services: {db: {image: db, volumes: ["data:/data"]}, blog: {image: "blog:%d"}}, volumes: {data: }}`
		)
		version := 0
		// up deploys a new version from a new checkout, which is no repository if origin is "-".
		up := func(file, origin, folder string, flags ...string) result {
			s.dir = t.TempDir()
			if origin != "-" {
				s.git("init")
			}
			if origin != "-" && origin != "" {
				s.git("remote", "add", "origin", origin)
			}
			version++
			s.writeIn(folder+"/compose.yaml", fmt.Sprintf(file, version))
			return s.remotely(append([]string{"-f", filepath.Join(s.dir, folder, "compose.yaml"), "up", "--pull", "never"}, flags...)...)
		}
		const shopURL, blogURL = "git@git.example:acme/shop.git", "https://ci:heron@git.example/acme/blog.git"
		expectBlogRefused := func() {
			t.Helper()
			r := up(blog, blogURL, "docker")
			r.expect(t, command.ExitError, "deployed from the folder docker of the repository acme/shop, and the folder docker of the repository acme/blog",
				"Nothing was changed", "'name: docker-2'")
			r.lacks(t, "heron")
		}
		up(shop, "-", "docker").expect(t, command.ExitOK) // like an earlier release, it records nothing
		up(shop, shopURL, "docker").expect(t, command.ExitOK)
		expectBlogRefused()
		s.expectNames("service")
		up(blog, shopURL, "blog/docker").expect(t, command.ExitError, "and the folder blog/docker of the repository acme/shop")

		for _, origin := range []string{"https://ci:heron@mirror.example/Acme/shop", "ssh://git@git.example:22/acme/shop.git", "", "-"} {
			up(shop, origin, "docker").expect(t, command.ExitOK)
		}
		expectBlogRefused()

		up(blog, blogURL, "docker", "-p", "docker").expect(t, command.ExitOK) // the service shop stays, with its record
		up(blog, blogURL, "docker").expect(t, command.ExitOK)
		up(shop, shopURL, "docker").expect(t, command.ExitError, "deployed from the folder docker of the repository acme/blog")
		up(`{name: docker, services: {shop: {image: "shop:%d"}}}`, shopURL, "docker").expect(t, command.ExitOK)
		s.ctl("stack", "rollback", "docker", "--yes").expect(t, command.ExitOK)
		expectBlogRefused()

		up(shop, shopURL, "docker").expect(t, command.ExitOK)
		s.ctl("stack", "rm", "docker").expect(t, command.ExitOK) // the volume stays
		expectBlogRefused()

		const stateless = `services: {web: {image: "web:%d"}}`
		up(stateless, shopURL, "deploy").expect(t, command.ExitOK)
		up(stateless, blogURL, "deploy").expect(t, command.ExitError)
		s.ctl("stack", "rm", "deploy").expect(t, command.ExitOK)
		up(stateless, blogURL, "deploy").expect(t, command.ExitOK)
	})
}

func TestDeployRefusesToSendUntrackedSecrets(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const key = "-----BEGIN PRIVATE KEY-----\nbm8ga2V5\n-----END PRIVATE KEY-----\n"
		const file = `services: {web: {image: web, volumes: ["./site:/www:ro", "./app.env/.env:/app/.env", "./tls.key:/tls.key:ro"]}, %s}`
		s.write("stack.yml", fmt.Sprintf(file, "mail: {image: mail}"))
		for name, content := range map[string]string{
			"site/index.html": "x", "site/.env.example": "A=", "site/test.key": key, "site/dist/app.js": `"-----BEGIN PRIVATE KEY-----"`,
			"app.env/.env": "A=1", "tls.key": key, ".gitignore": ".env*\n*.key\ndist\n",
		} {
			s.writeIn(name, content)
		}
		s.fromLaptop("deploy").expect(t, command.ExitError, "git does not track (.env.example, test.key)")
		s.git("init")
		s.git("add", "--force", "site/.env.example", "site/test.key")
		s.fromLaptop("deploy").expect(t, command.ExitOK)

		s.writeIn("site/.env", "A=1")
		s.writeIn("site/keys/deploy", key)
		const leak, accept = "git does not track (.env, keys/deploy)", `add --accept-loss "app_web:/www"`
		s.fromLaptop("plan").expect(t, command.ExitChanges, leak, accept)
		r := s.fromLaptop("deploy")
		r.expect(t, command.ExitError, leak, "Nothing was changed", accept)
		r.lacks(t, "Warning")
		s.ctl("config", "ls").lacks(t, "app_deploy-")
		s.remotely("-f", filepath.Join(s.dir, "stack.yml"), "-papp", "up", "--pull", "never", "mail").expect(t, command.ExitOK)

		s.fromLaptop("deploy", "--accept-loss", "app_web:/www").expect(t, command.ExitOK, "accepted loss")
		s.writeIn("site/.env", "A=2")
		s.fromLaptop("deploy").expect(t, command.ExitOK)
		s.writeIn("site/.env.local", "A=3")
		s.fromLaptop("deploy").expect(t, command.ExitError, "git does not track (.env.local)")

		// Another service may serve what the first one only reads.
		s.remove("site/.env.local")
		s.write("stack.yml", fmt.Sprintf(file, `nginx: {image: web, volumes: ["./site:/html:ro"]}`))
		s.fromLaptop("deploy").expect(t, command.ExitError, leak, `add --accept-loss "app_nginx:/html"`)

		// A manager mounts its own folder, and sends nothing.
		s.ctl("-f", filepath.Join(s.dir, "stack.yml"), "-p", "local", "up", "--pull", "never").expect(t, command.ExitOK)
	})
}

// runWithOverride runs f in the folder of a project with an override file that git ignores.
func runWithOverride(t *testing.T, f func(s *stackSwarm, up func(flags ...string) result)) {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		s := newStackSwarm(c, 1, 0)
		s.dir = dir
		s.git("init")
		s.write(".gitignore", "compose.override.yaml\n")
		s.write("compose.yaml", "name: app\nservices: {db: {image: db}, web: {image: 'web:1'}}")
		s.write("compose.override.yaml", trustingOverride)
		f(s, func(flags ...string) result {
			return s.remotely(append([]string{"up", "--pull", "never"}, flags...)...)
		})
	})
}

const (
	trustingOverride = "services: {db: {ports: ['5432:5432'], environment: {AUTH: trust}}}"
	overrideRefusal  = "compose.override.yaml: git ignores this file"
)

func TestUpRefusesToAddAnIgnoredOverride(t *testing.T) {
	runWithOverride(t, func(s *stackSwarm, up func(...string) result) {
		without, with := []string{"-f", "compose.yaml"}, []string{"-f", "compose.yaml", "-f", "compose.override.yaml"}
		up().expect(t, command.ExitError, overrideRefusal, "add '-f compose.yaml' to deploy without it, or '-f compose.yaml -f compose.override.yaml'")
		s.remotely("stack", "deploy", "--compose").expect(t, command.ExitError, "'-c compose.yaml -c compose.override.yaml'")
		s.expectNames("service")
		up(without...).expect(t, command.ExitOK)
		up().expect(t, command.ExitError, overrideRefusal)
		s.remotely("plan").expect(t, command.ExitError, overrideRefusal)

		// An override that was undone is not deployed.
		s.write("compose.override.yaml", "services: {web: {image: crash}}")
		up(with...).expect(t, command.ExitFailed, "rolled back")
		s.write("compose.override.yaml", trustingOverride)
		up().expect(t, command.ExitError, overrideRefusal)

		up(with...).expect(t, command.ExitOK)
		s.ctl("restart", "db").expect(t, command.ExitOK)
		s.write("compose.override.yaml", "services: {db: {ports: ['5433:5432'], user: postgres}}")
		up().expect(t, command.ExitOK)
		s.ctl("rollback", "-y", "--to", "1").expect(t, command.ExitOK)
		up().expect(t, command.ExitError, overrideRefusal)

		s.ctl("up", "--pull", "never").expect(t, command.ExitOK) // on the manager
		up().expect(t, command.ExitOK)

		up(without...).expect(t, command.ExitOK)
		s.write(".env", "COMPOSE_FILE=compose.yaml:compose.override.yaml")
		up().expect(t, command.ExitOK)
		s.remove(".env")

		up("-p", "proxy", "web").expect(t, command.ExitOK)

		up(without...).expect(t, command.ExitOK)
		s.git("add", "--force", "compose.override.yaml")
		up().expect(t, command.ExitOK, "this file is deployed too")
	})
}

func TestUpComparesAnIgnoredOverrideWithAStackWithoutARecord(t *testing.T) {
	runWithOverride(t, func(s *stackSwarm, up func(...string) result) {
		// deployUnrecorded leaves a stack about whose override nothing is stored, as after release 0.13.0.
		deployUnrecorded := func(flags ...string) {
			t.Helper()
			s.ctl(append([]string{"up", "--pull", "never"}, flags...)...).expect(t, command.ExitOK)
			history := skep.NewStackHistoryClient(s.Machine(s.via).Socket())
			if _, err := history.RemoveRevisions(s.t.Context(), &skep.RemoveStackRevisionsRequest{Stack: "app"}); err != nil {
				t.Fatal(err)
			}
		}
		deployUnrecorded("-f", "compose.yaml")
		up().expect(t, command.ExitError, overrideRefusal)
		up("web").expect(t, command.ExitError, overrideRefusal)
		for _, override := range []string{"services: {adminer: {image: web}}", "services: {web: {image: 'web:dev'}}"} {
			s.write("compose.override.yaml", override)
			up().expect(t, command.ExitError, overrideRefusal)
		}

		s.write("compose.override.yaml", "services: {db: {ports: ['5432:5432'], environment: {AUTH: md5}}, mail: {image: 'mail:1'}}")
		deployUnrecorded()
		s.write("compose.yaml", "name: app\nservices: {db: {image: db, user: postgres}, web: {image: 'web:2'}, cache: {image: web}}")
		up().expect(t, command.ExitOK)

		deployUnrecorded()
		s.write("compose.override.yaml", "services: {db: {ports: ['5432:5432'], environment: {AUTH: scram}}, mail: {image: 'mail:2'}}")
		up().expect(t, command.ExitOK)

		s.write("compose.yaml", "name: app\nservices: {db: {image: db}, mail: {user: mail}}") // invalid by itself
		deployUnrecorded()
		up().expect(t, command.ExitOK)
	})
}
