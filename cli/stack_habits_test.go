package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"skep/cli/command"
	"skep/internal/testing/testcluster"
)

func TestStackNamedAfterAService(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		up := func(name string) result {
			return s.ctl("stack", "up", "--compose", "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml"), name)
		}
		s.write("stack.yml", "name: app\nservices: {app: {image: web}, web: {image: web}, db: {image: db}, debug: {image: web, profiles: [x]}}")
		up("db").expect(t, command.ExitOK) // the project does not run yet
		up("app").expect(t, command.ExitOK)
		for _, name := range []string{"web", "app_web", "debug"} {
			up(name).expect(t, command.ExitError, "only the services that differ", "COMPOSE_PROJECT_NAME="+name)
		}
		for _, name := range []string{"app", "db", "staging"} {
			up(name).expect(t, command.ExitOK)
		}
		s.write(".env", "COMPOSE_PROJECT_NAME=web\n")
		up("web").expect(t, command.ExitOK)
		s.write("stack.yml", "services: {blog: {image: blog}}") // another project in the same folder
		up("blog").expect(t, command.ExitOK)
	})
}

func TestShortNames(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		s := newStackSwarm(c, 1, 0)
		s.dir = dir
		s.deploy("services: {app: {image: web}, cache: {image: web}, queue: {image: web}, worker: {image: web}}", "--compose")
		s.ctl("service", "restart", "worker").expect(t, command.ExitNotFound)
		s.write("compose.yaml", "name: app")
		for _, name := range []string{"cache", "queue-ui"} {
			s.ctl("service", "create", name, "--image", "web").expect(t, command.ExitOK)
		}
		s.ctl("service", "restart", "app", "cache", "worker").lacks(t, "Warning", "Error")
		s.ctl("service", "restart", "queue").expect(t, command.ExitOK, "for this project's service, write app_queue")
		for name, tasks := range map[string]int{"app_app": 2, "app_worker": 2, "cache": 2, "app_cache": 1, "queue-ui": 2, "app_queue": 1} {
			s.expectTaskCount(name, tasks)
		}
		s.ctl("service", "rm", "worker").expect(t, command.ExitNotFound)
		s.ctl("service", "logs", "absent").expect(t, command.ExitNotFound)
	})
}

func TestDeploySaysWhatItDidNotBuild(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = "services: {web: {image: web, build: .}}"
		s.deploy(file, "--compose").expect(t, command.ExitOK, "has converged, but the source of web was not built", "--build")
		s.deploy(file, "--compose", "--detach").expect(t, command.ExitOK, "Note: the source of web was not built")
	})
}

func TestUpWithoutAChangeBeginsWithWhatItDidNotBuild(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: web, build: .}}", "--compose").expect(t, command.ExitOK)
		s.everyday("up").expect(t, command.ExitOK, "Stack app may be out of date: the source of web was not built "+
			"(a service that sets image needs --build).\nNothing to change otherwise; checked in ")
	})
}

func TestDollarSignInAFileThatIsReadTwiceIsReportedOnce(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		s := newStackSwarm(c, 1, 0)
		s.dir = dir
		s.write(".env", "A=pa$word\nB=$UNSET\n")
		s.write("compose.yaml", "name: app\nservices: {web: {image: web, env_file: .env}}")
		r := s.ctl("stack", "config", "--compose")
		r.expect(t, command.ExitOK, "the variable UNSET is not set", ".env:1: the text after a $")
		if count := strings.Count(r.errs, ".env"); count != 2 {
			t.Errorf("two warnings name the file %d times:\n%s", count, r.errs)
		}
	})
}

func TestExitOfAServiceIsReportedOnce(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		deploy := func(image string) result {
			return s.deploy("services: {seed: {image: '"+image+"'}}", "--compose", "--stable", "15s")
		}
		first := deploy("once")
		first.expect(t, command.ExitOK, "Note: service app_seed: it exited")
		first.lacks(t, "Warning:")
		for _, image := range []string{"once", "once:2", "web"} {
			deploy(image).lacks(t, "Warning:", "Note:")
		}
		deploy("once").expect(t, command.ExitOK, "Warning: service app_seed: it exited")
	})
}
