package cli

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/access/rights"
)

// watchedConn answers lookups with one release of every tag, and shows each call to a test before it is made.
type watchedConn struct {
	grpc.ClientConnInterface
	release string
	before  func(method string)
}

func (c watchedConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	if resolved, isLookup := response.(*skep.ResolveImageResponse); isLookup { // these run at the same time
		resolved.Digest = digest.FromString(c.release).String()
		return nil
	}
	c.before(path.Base(method))
	return c.ClientConnInterface.Invoke(ctx, method, request, response, options...)
}

func (c watchedConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	c.before(path.Base(method))
	return c.ClientConnInterface.NewStream(ctx, d, method, options...)
}

// upWith runs up on some files, while every tag names a release. before may be nil.
func (s *stackSwarm) upWith(files, release string, before func(method string), flags ...string) result {
	s.write("stack.yml", files)
	if before == nil {
		before = func(string) {}
	}
	args := append([]string{"-f", filepath.Join(s.dir, "stack.yml"), "-papp", "up"}, flags...)
	return ctlOver(s.t.Context(), watchedConn{s.Machine(s.via).Socket(), release, before}, args...)
}

// onceBefore returns a function for upWith that calls f before the first call of a method.
func onceBefore(method string, f func()) func(string) {
	called := false
	return func(next string) {
		if next == method && !called {
			called = true
			f()
		}
	}
}

// closedRegistry refuses the manager's request for the volumes of an image.
const closedRegistry = "127.0.0.1:1/"

func projectWithDatabase(image, setting string) string {
	return fmt.Sprintf(`
services:
  db: {image: %q, volumes: ["data:/data"]}
  web: {image: %q, environment: {SETTING: %q}}
volumes: {data: {}}
`, closedRegistry+image, closedRegistry+"web:1", setting)
}

func pinned(tag, release string) string {
	return closedRegistry + tag + "@" + digest.FromString(release).String()
}

func TestASlowUpKeepsTheImageThatIsDeployedByThen(t *testing.T) {
	for _, method := range []string{"Plan", "Apply"} {
		t.Run(method, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				files := projectWithDatabase("db:1", "a")
				s.upWith(files, "old", nil).expect(t, command.ExitOK)
				upgrade := func() { s.upWith(files, "new", nil, "--pull", "always", "db").expect(t, command.ExitOK) }
				withTool := strings.Replace(projectWithDatabase("db:1", "b"), "services:", "services:\n  tool: {image: '"+closedRegistry+"db:1'}", 1)
				s.upWith(withTool, "old", onceBefore(method, upgrade)).expect(t, command.ExitOK)
				s.expectImages("db="+pinned("db:1", "new"), "tool="+pinned("db:1", "new"), "web="+pinned("web:1", "old"))
			})
		})
	}
}

func TestASlowUpDoesNotTakeBackANewTag(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.upWith(projectWithDatabase("db:1", "a"), "old", nil).expect(t, command.ExitOK)
		upgrade := func() { s.upWith(projectWithDatabase("db:2", "a"), "new", nil).expect(t, command.ExitOK) }
		s.upWith(projectWithDatabase("db:1", "b"), "old", onceBefore("Apply", upgrade)).
			expect(t, command.ExitError, "another deploy gave service app_db the image "+pinned("db:2", "new"), "Nothing was changed")
		s.expectImages("db=" + pinned("db:2", "new"))

		// A rollback in the meantime has converted no data.
		rollBack := func() { s.everyday("rollback", "-y").expect(t, command.ExitOK) }
		s.upWith(projectWithDatabase("db:2", "b"), "new", onceBefore("Apply", rollBack)).expect(t, command.ExitOK)
		s.expectImages("db=" + pinned("db:2", "new"))
	})
}

func TestASlowUpDoesNotTakeBackATagThatAnUndoHasSpared(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.upWith(projectWithDatabase("db:1", "a"), "old", nil).expect(t, command.ExitOK)
		upgrade := func() {
			s.write("stack.yml", strings.Replace(projectWithDatabase("db:2", "a"), "services:", "services:\n  api: {image: crash, depends_on: [db]}", 1))
			s.everyday("up").expect(t, command.ExitFailed)
		}
		s.upWith(projectWithDatabase("db:1", "b"), "old", onceBefore("Apply", upgrade)).expect(t, command.ExitError, "another deploy gave service app_db")
		s.expectImages("db=" + closedRegistry + "db:2")
	})
}

func TestUpTakesNoImageThatARunningDeployLeavesAlone(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		files := projectWithDatabase("db:1", "a")
		s.upWith(files, "old", nil).expect(t, command.ExitOK)
		slow := strings.Replace(files, "services:", "services:\n  worker: {image: slow-pull}", 1)
		_, wait := s.start("slow.yml", slow, "--compose")
		s.upWith(files, "new", nil, "--pull", "always", "--no-deps", "db").expect(t, command.ExitOK)
		s.upWith(files, "new", nil).expect(t, command.ExitOK)
		wait()
		s.expectImages("db=" + pinned("db:1", "new"))
	})
}

func TestUpRepeatsNoCallBeforeItApplies(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		for _, setting := range []string{"first", "second"} {
			var calls []string
			s.upWith(projectWithDatabase("db:1", setting), "old", func(method string) { calls = append(calls, method) }).expect(t, command.ExitOK)
			calls = append(calls[:slices.Index(calls, "Apply")], "ResolveImage")
			if distinct := slices.Compact(slices.Sorted(slices.Values(calls))); len(calls) > 15 || len(distinct) < len(calls) {
				t.Errorf("the %s up makes %d calls: %v", setting, len(calls), calls)
			}
		}
	})
}

func TestADeployUserGetsNoImageHistoryOfAnotherStack(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		ctx := rights.With(s.t.Context(), &rights.Caller{Name: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"app"}}})
		client := skep.NewImageHistoryClient(rights.Conn{ClientConnInterface: s.Machine(s.via).Socket()})
		for stack, want := range map[string]codes.Code{"app": codes.OK, "other": codes.PermissionDenied} {
			if _, err := client.GetImageHistory(ctx, &skep.GetImageHistoryRequest{Stack: stack}); status.Code(err) != want {
				t.Errorf("stack %s: got %v, want %v", stack, err, want)
			}
		}
	})
}
