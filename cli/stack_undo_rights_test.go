package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/cli/command"
)

const (
	// adminStack has a mount that a deploy user cannot write.
	adminStack = "configs: {script: {file: script}}\nservices: {proxy: {image: 'web:1', volumes: ['/etc:/host'], configs: [script]}}"
	// userStack replaces that service at once, and then waits.
	userStack = "services: {proxy: {image: 'web:2'}, waiting: " + unplaceable + "}"
)

// startAtomic submits an atomic deploy as a user, and lets it run for a while.
func (s *stackSwarm) startAtomic(user func(...string) result, content string) {
	s.t.Helper()
	s.write("stack.yml", content)
	user("stack", "deploy", "app", "--atomic", "-d", "--resolve-image", "never", "-c", s.dir+"/stack.yml").expect(s.t, command.ExitOK)
	s.Wait(30 * time.Second)
}

func TestUndoDoesNotBringBackAnEarlierSpecThatTheUserCannotWrite(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("script", "admin")
		s.deploy(adminStack)
		s.write("stack.yml", "services: {proxy: {image: crash}}")
		s.stack("deploy").expect(s.t, command.ExitFailed)
		ci := s.deployUser()
		ci("service", "rollback", "app_proxy").expect(s.t, command.ExitError, "needs the grant")
		s.startAtomic(ci, userStack)
		ci("stack", "cancel", "app")
		if c := s.container("app_proxy"); len(c.Mounts) > 0 || c.Image != "crash:latest" {
			s.t.Errorf("the service returned to %v, want the spec from just before the deploy", c)
		}
	})
}

func TestUndoDoesNotGiveAUsersConfigToAServiceWithMorePrivileges(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("script", "admin")
		s.deploy(adminStack)
		ci := s.deployUser()
		s.startAtomic(ci, userStack)
		s.write("script", "user")
		ci("config", "rm", "app_script").expect(s.t, command.ExitOK)
		ci("config", "create", "-l", "com.docker.stack.namespace=app", "app_script", s.dir+"/script").expect(s.t, command.ExitOK)
		ci("stack", "cancel", "app").expect(s.t, command.ExitFailed, "one of its secrets or configs was replaced")
		s.expectImages("proxy=web:2")
	})
}

func TestUndoDoesNotGiveAUsersPortToAServiceWithMorePrivileges(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("script", "admin")
		s.deploy(adminStack)
		ci := s.deployUser("--allow-port", "8080")
		s.startAtomic(ci, userStack)
		ci("service", "update", "-d", "app_proxy", "--publish-add", "8080:2375").expect(s.t, command.ExitOK)
		ci("stack", "cancel", "app").expect(s.t, command.ExitOK)
		s.expectImages("proxy=web:1")
		s.ctl("service", "ls").lacks(s.t, "8080")
	})
}

func TestUserCannotSetOffTheUndoOfAnAdminsDeploy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		admin []string
		// user is the stack that the user deploys atomically before cancelling, if any.
		user, says string
	}{
		"cancel":         {admin: []string{"--atomic"}, says: "would roll service app_proxy back"},
		"take it over":   {admin: []string{"--atomic"}, user: strings.Replace(userStack, "web:2", "web:3", 1)},
		"make it atomic": {user: userStack},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.write("script", "admin")
				s.deploy(adminStack)
				ci := s.deployUser()
				s.deploy(userStack, append(c.admin, "--detach", "--resolve-image", "never")...)
				if s.Wait(30 * time.Second); c.user != "" {
					s.startAtomic(ci, c.user)
				}
				if r := ci("stack", "cancel", "app"); c.says != "" {
					r.expect(s.t, command.ExitError, c.says)
					s.ctl("audit").expect(s.t, command.ExitOK, c.says)
				}
				if s.Wait(30 * time.Second); len(s.container("app_proxy").Mounts) > 0 {
					s.t.Error("the user has brought back the mount")
				}
			})
		})
	}
}

func TestAdminsUndoDoesNotGiveAUsersFileToAServiceWithMorePrivileges(t *testing.T) {
	t.Parallel()
	const stack = `
%[1]ss: {script: {file: script}}
services:
  proxy: {image: 'web:%[2]d', volumes: ['/etc:/host'], %[1]ss: [script]}
  plain: {image: 'web:%[2]d', %[1]ss: [script]}
  web: {image: 'web:%[2]d', depends_on: [proxy]}
`
	for name, c := range map[string]struct {
		kind   string
		byUser bool
		proxy  string
	}{
		"user's config":           {kind: "config", byUser: true, proxy: "proxy=web:2"},
		"user's secret":           {kind: "secret", byUser: true, proxy: "proxy=web:2"},
		"no user could create it": {kind: "secret", proxy: "proxy=web:1"},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.write("script", "first")
				s.deploy(fmt.Sprintf(stack, c.kind, 1))
				creator := s.ctl
				if c.byUser {
					creator = s.deployUser()
				}
				s.write("script", "second")
				s.deploy(fmt.Sprintf(stack, c.kind, 2)+"  waiting: "+unplaceable, "--atomic", "--detach", "--timeout", "2m")
				s.Wait(time.Minute)
				s.write("script", "planted")
				creator(c.kind, "rm", "app_script").expect(s.t, command.ExitOK)
				creator(c.kind, "create", "-l", "com.docker.stack.namespace=app", "app_script", s.dir+"/script").expect(s.t, command.ExitOK)
				r := s.ctl("stack", "wait", "app")
				if s.expectImages("plain=web:1", c.proxy, "web=web:1"); c.byUser {
					r.expect(s.t, command.ExitFailed, "app_proxy", "app_script", "the user ci")
				}
			})
		})
	}
}
