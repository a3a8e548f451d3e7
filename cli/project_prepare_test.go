package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
)

func TestPreparePullsAndChangesNothing(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		var mu sync.Mutex
		var pulled []string
		for _, name := range s.Names() {
			s.Machine(name).Script = func(task *api.Task) fake.Script {
				mu.Lock()
				defer mu.Unlock()
				pulled = append(pulled, task.Spec.GetContainer().Image+" on "+name)
				return s.script(task)
			}
		}
		s.write("stack.yml", `
services:
  web: {image: "slow-pull:1", configs: [tuning], volumes: ["./data:/data"], labels: [autoheal=true]}
  mail: {image: "mail:1"}
configs:
  tuning: {content: "v1"}
`)
		s.everyday("up", "--prepare").expect(t, ExitOK, "No service was changed", "its label autoheal", "pulling the image of app_web on m1")
		slices.Sort(pulled)
		if want := []string{"mail:1 on m1", "slow-pull:1 on m1"}; !slices.Equal(pulled, want) {
			t.Errorf("pulled %q, want %q", pulled, want)
		}
		for _, kind := range []string{"service", "network", "config"} {
			s.expectNames(kind)
		}
		if _, err := os.Stat(filepath.Join(s.dir, "data")); err == nil {
			t.Error("the folder was created")
		}

		s.write("stack.yml", "services: {web: {image: 'web:1'}}")
		s.everyday("up").expect(t, ExitOK, "Deployed revision 1 ")
		running := s.tasks("app_web")[0].Id
		s.write("stack.yml", "services: {web: {image: missing}}")
		s.everyday("up", "--prepare").expect(t, ExitError, "service app_web: node ", "cannot get its image", "No such image")
		s.write("stack.yml", "services: {web: {image: 'web:2', secrets: [key]}}\nsecrets: {key: {external: true}}")
		s.everyday("up", "--prepare").expect(t, ExitError, "declared as external, but was not found")
		s.expectNames("service", "app_web")
		if tasks := s.tasks("app_web"); len(tasks) != 1 || tasks[0].Id != running {
			t.Errorf("the service has the tasks %v", tasks)
		}
	})
}

func TestPullsOfAnAbandonedPreparationExpire(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: slow-pull}}")
		s.everyday("up", "--prepare", "--wait-timeout", "20").expect(t, ExitTimeout, "pulling the image of app_web on m1")
		s.Wait(10 * time.Minute)
		s.expectNames("service")
	})
}

func TestPreparePullsForATaskThatHasNoRoomYet(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: missing, mem_reservation: 1000g}}")
		s.everyday("up", "--prepare").expect(t, ExitOK, "node m1 cannot get its image")
	})
}

func TestPlanBesideComposePrintsFaultsFirstAndComposeLast(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	a := newApp(Streams{Out: &out, Err: &out}, &connection{})
	spec := &api.ServiceSpec{Annotations: &api.Annotations{Name: "app_db"}}
	project := deployclient.Project{Stack: &compose.Stack{Name: "app", Services: []compose.Service{{Spec: spec}}}}
	resolved := &deployclient.Resolved{Selection: &deployclient.Selection{Project: project}}
	err := a.newDeployer().showPlan(&deployclient.Planned{Resolved: resolved, Plan: &skep.StackPlan{
		Stack: "app", Changed: new(true), ComposeMustStop: "Compose still runs",
		Problems: []*skep.StackProblem{
			{Kind: "service", Name: "app_db", Message: "a typo"},
			{Kind: "service", Name: "app_db", Message: "a second writer", UntilComposeStops: true},
		},
		Changes: []*skep.StackChange{{Kind: "service", Name: "app_db", Action: skep.StackChange_CREATE, Remarks: []*skep.Remark{
			{Code: string(remark.Refusal), Text: "a typo"}, {Code: string(remark.Volume), Text: "a note"},
		}}},
	}})
	first, rest, _ := strings.Cut(out.String(), "\n")
	if !strings.HasSuffix(first, "service app_db: a typo") || !strings.HasPrefix(rest, "+ service app_db\n    ! a note\n\nPlan: 1 to create") {
		t.Errorf("got:\n%s", out.String())
	}
	if ExitStatus(err) != ExitError || err.Error() != "Compose still runs" {
		t.Errorf("got the error %v", err)
	}
}
