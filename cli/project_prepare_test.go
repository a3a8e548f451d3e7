package cli

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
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
		s.everyday("up", "--prepare").expect(t, command.ExitOK, "No service was changed", "its label autoheal", "pulling the image of app_web on m1")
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
		s.everyday("up").expect(t, command.ExitOK, "Deployed revision 1 ")
		running := s.tasks("app_web")[0].Id
		s.write("stack.yml", "services: {web: {image: missing}}")
		s.everyday("up", "--prepare").expect(t, command.ExitError, "service app_web: node ", "cannot get its image", "No such image")
		s.write("stack.yml", "services: {web: {image: 'web:2', secrets: [key]}}\nsecrets: {key: {external: true}}")
		s.everyday("up", "--prepare").expect(t, command.ExitError, "declared as external, but was not found")
		s.expectNames("service", "app_web")
		if tasks := s.tasks("app_web"); len(tasks) != 1 || tasks[0].Id != running {
			t.Errorf("the service has the tasks %v", tasks)
		}
	})
}

func TestPullsOfAnAbandonedPreparationExpire(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: slow-pull}}")
		s.everyday("up", "--prepare", "--wait-timeout", "20").expect(t, command.ExitTimeout, "pulling the image of app_web on m1")
		s.Wait(10 * time.Minute)
		s.expectNames("service")
	})
}

func TestPreparePullsForATaskThatHasNoRoomYet(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: missing, mem_reservation: 1000g}}")
		s.everyday("up", "--prepare").expect(t, command.ExitOK, "node m1 cannot get its image")
	})
}
