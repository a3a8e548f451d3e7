package cli

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"skep/agent/exec"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/testing/testcluster"
)

// stackSwarm is a whole swarm in fake time, and a directory with the files of the stack "app".
type stackSwarm struct {
	*testcluster.Cluster
	t   *testing.T
	dir string
	via string // the manager whose socket swarmctl uses
}

func runStackSwarm(t *testing.T, managers, workers int, f func(*stackSwarm)) {
	t.Helper()
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) { f(newStackSwarm(c, managers, workers)) })
}

func newStackSwarm(c *testcluster.Cluster, managers, workers int) *stackSwarm {
	c.Plugins = []*api.PluginDescription{{Type: "Network", Name: "overlay"}}
	c.Managers(managers)
	c.Workers(workers)
	c.NoChecks() // the tests leave failing services behind
	s := &stackSwarm{Cluster: c, t: c.T(), dir: c.T().TempDir(), via: fmt.Sprint("m", managers)}
	for _, name := range c.Names() {
		c.Machine(name).Script = s.script
	}
	return s
}

// script makes a task behave as its image's name says.
func (s *stackSwarm) script(t *api.Task) fake.Script {
	image, _, _ := strings.Cut(t.GetSpec().GetContainer().GetImage(), ":")
	if _, err := os.Stat(filepath.Join(s.dir, "repaired")); err == nil && image == "flaky" {
		image = "once"
	}
	switch image {
	case "slow":
		return fake.Script{Starting: 20 * time.Second}
	case "lingering":
		return fake.Script{Stopping: 8 * time.Second}
	case "once":
		return fake.Script{Run: 10 * time.Second}
	case "worker":
		return fake.Script{Run: 40 * time.Second}
	case "slow-pull":
		return fake.Script{Preparing: time.Minute, Run: 20 * time.Second}
	case "leaking":
		return fake.Script{Run: 3 * time.Second, ExitCode: 7, Output: []string{"refused heron-at-dawn and otter-at-dusk"}}
	case "brief":
		return fake.Script{Run: 3 * time.Second, ExitCode: 7}
	case "missing":
		return fake.Script{Fail: exec.Prepare, Err: errors.New("No such image: missing")}
	case "crash", "flaky":
		script := fake.Script{Run: 200 * time.Millisecond, ExitCode: 7}
		for i := 1; i <= 32; i++ {
			script.Output = append(script.Output, fmt.Sprintf("line %02d \x1b[2J", i))
		}
		return script
	}
	return fake.Script{Stopping: 150 * time.Millisecond}
}

func (s *stackSwarm) write(name, content string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stackSwarm) ctl(args ...string) result {
	// A real command takes time to start. With equal timestamps, a failure that the previous command has reported would
	// count against the update that this one resumes.
	s.Wait(time.Microsecond)
	var out, errs bytes.Buffer
	a := command.NewApp(output.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}, &command.Connection{GRPC: s.Machine(s.via).Socket()})
	code := run(s.t.Context(), a, args)
	return result{code, out.String(), errs.String()}
}

// stack runs plan or deploy on stack.yml.
func (s *stackSwarm) stack(verb string, flags ...string) result {
	return s.stackFrom("stack.yml", verb, flags...)
}

func (s *stackSwarm) stackFrom(file, verb string, flags ...string) result {
	return s.ctl(append([]string{"stack", verb, "--resolve-image", "never", "-c", filepath.Join(s.dir, file), "app"}, flags...)...)
}

// deploy writes stack.yml and deploys it successfully.
func (s *stackSwarm) deploy(content string, flags ...string) result {
	s.t.Helper()
	s.write("stack.yml", content)
	r := s.stack("deploy", flags...)
	if r.status != command.ExitOK {
		s.t.Fatalf("deploy exited with %d:\n%s%s\n%s", r.status, r.out, r.errs, content)
	}
	return r
}

func (s *stackSwarm) plan(flags ...string) *skep.StackPlan {
	s.t.Helper()
	r, plan := s.stack("plan", append(flags, "-o", "json")...), &skep.StackPlan{}
	if err := protojson.Unmarshal([]byte(r.out), plan); err != nil || (r.status == command.ExitChanges) != plan.GetChanged() {
		s.t.Fatalf("plan exited with %d: %v\n%s%s", r.status, err, r.out, r.errs)
	}
	return plan
}

// tasks returns the tasks of a service, oldest first, or of all services if name is empty.
func (s *stackSwarm) tasks(name string) []*api.Task {
	s.t.Helper()
	r, err := s.Machine(s.via).Client().Control.ListTasks(s.t.Context(), &api.ListTasksRequest{})
	if err != nil {
		s.t.Fatal(err)
	}
	tasks := slices.DeleteFunc(r.Tasks, func(t *api.Task) bool { return name != "" && t.GetServiceAnnotations().GetName() != name })
	slices.SortFunc(tasks, func(a, b *api.Task) int { return a.Meta.CreatedAt.AsTime().Compare(b.Meta.CreatedAt.AsTime()) })
	return tasks
}

// expectNames checks the names that "KIND ls" lists.
func (s *stackSwarm) expectNames(kind string, want ...string) {
	s.t.Helper()
	got := strings.Fields(s.ctl(kind, "ls", "--format", "{{.Name}}", "--filter", "name=app").out)
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Fatalf("%s ls lists %q, want %q", kind, got, want)
	}
}

// expectTaskCount checks how many tasks a service has had.
func (s *stackSwarm) expectTaskCount(name string, want int) {
	s.t.Helper()
	if got := len(s.tasks(name)); got != want {
		s.t.Fatalf("%s has had %d tasks, want %d", name, got, want)
	}
}

// lacks checks that none of the parts appears in the output.
func (r result) lacks(t *testing.T, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(r.out+r.errs, part) {
			t.Errorf("%q must not appear in:\n%s%s", part, r.out, r.errs)
		}
	}
}
