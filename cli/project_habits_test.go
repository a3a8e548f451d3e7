package cli

import (
	"os"
	"path/filepath"
	"testing"

	"skep/cli/command"
	"skep/internal/testing/testcluster"
)

func TestConfigFromAVariable(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write(".env", "BANNER=hello\n")
		s.write("stack.yml", "services: {web: {image: web, configs: [c]}}\nconfigs: {c: {environment: BANNER}}")
		s.everyday("up").expect(t, command.ExitOK)
		id := s.tasks("app_web")[0].Spec.GetContainer().Configs[0].ConfigId
		s.ctl("config", "inspect", id).expect(t, command.ExitOK, "5 bytes")
	})
}

func TestOnlySelectedServicesNeedTheirEnvFiles(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {a: {image: web}, b: {image: web, env_file: b.env}, c: {image: web, depends_on: [b]}}")
		s.everyday("up", "a").expect(t, command.ExitOK)
		for _, args := range [][]string{{"up"}, {"up", "b"}, {"up", "c"}} {
			s.everyday(args...).expect(t, command.ExitError, "b.env")
		}
		s.everyday("up", "--no-deps", "c").expect(t, command.ExitOK)
		s.expectNames("service", "app_a", "app_c")
	})
}

func TestCommandsSayWhatTheyKeep(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: web}}")
		s.everyday("up").lacks(t, "Error", "docker build")
		s.everyday("up").expect(t, command.ExitOK, "after 'docker build -t' on the server, run 'swarmctl up --force-recreate web'")
		s.everyday("up", "--force-recreate", "web").lacks(t, "Error", "docker build")
		s.everyday("restart").expect(t, command.ExitOK, "'swarmctl up' applies changes to .env")
	})
}

func TestBareConfigIsNoValidation(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		s := newStackSwarm(c, 1, 0)
		s.ctl("config").expect(s.t, command.ExitOK, "Usage")
		if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte("services: ["), 0o600); err != nil {
			s.t.Fatal(err)
		}
		s.ctl("config").expect(s.t, command.ExitError, "swarmctl stack config --compose")
		s.ctl("-f", "compose.yaml", "config").expect(s.t, command.ExitError, "stack config --compose")
		s.ctl("config", "--help").expect(s.t, command.ExitOK, "Usage")
		s.ctl("config", "ls").expect(s.t, command.ExitOK)
	})
}
