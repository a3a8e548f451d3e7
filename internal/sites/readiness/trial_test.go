package readiness_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func TestSiteOnTrialHasOnlyItsOwnRetries(t *testing.T) {
	t.Parallel()
	deploy := func(s *swarm) { s.deploy(nil) }
	update := func(s *swarm) {
		s.update(func(tx *store.Tx) error {
			web, _ := tx.Services.Get("web")
			web = model.Shallow(web)
			web.UpdateStatus = &api.UpdateStatus{State: api.UpdateStatus_UPDATING, StartedAt: timestamppb.Now()}
			return tx.Update(web)
		})
	}
	start := func(s *swarm) {
		s.begin(&skep.StackDeploy{Operation: skep.StackDeploy_START, Services: []*skep.DeployedService{{Name: "web", Changed: true}}})
	}
	for name, c := range map[string]struct {
		// before precedes the task, and after follows it.
		before, after         func(*swarm)
		starting              bool
		written, image, fails uint32
		ended                 bool
	}{
		"it has not passed yet":         {starting: true, fails: 3, ended: true},
		"it has a retry left":           {starting: true, fails: 2},
		"its image allows more":         {starting: true, image: 10, fails: 9},
		"its files override the image":  {starting: true, written: 2, image: 10, fails: 2, ended: true},
		"it has been healthy":           {fails: 20},
		"its deploy is running":         {before: deploy, fails: 3, ended: true},
		"its update is monitored":       {before: update, fails: 3, ended: true},
		"a deploy is going to follow":   {after: deploy, fails: 20},
		"an update is going to follow":  {after: update, fails: 20},
		"a start brings no new version": {before: start, fails: 20},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.edit(func(spec *api.ServiceSpec) {
					spec.Task.GetContainer().Healthcheck = &api.HealthConfig{
						Test: []string{"CMD", "check"}, StartPeriod: durationpb.New(time.Second), Retries: int32(c.written),
					}
				})
				if c.before != nil {
					c.before(s)
				}
				s.listen("new", "0.0.0.0:80")
				s.prepare("new")
				s.editTask("new", func(task *api.Task) { state.SetCheckRetries(task, 61) })
				s.report("new", api.TaskState_STARTING, "starting")
				if !c.starting {
					s.report("new", api.TaskState_RUNNING, "started")
				}
				<-time.After(3 * time.Minute) // in fake time
				if c.after != nil {
					c.after(s)
				}
				s.locked(func() {
					s.sockets["new"] = &skep.TaskSockets{Listening: []string{"0.0.0.0:80"}, FailedChecks: c.fails, ImageCheckRetries: c.image}
				})
				<-time.After(2 * time.Second)
				task, _ := s.store.Read().Tasks.Get("new")
				if ended := state.DesiredOnNode(task) == api.TaskState_SHUTDOWN; ended != c.ended {
					t.Fatalf("ended is %t: %+v", ended, state.WaitOf(task))
				}
				s.report("new", api.TaskState_SHUTDOWN, "shutdown")
				if task, _ = s.store.Read().Tasks.Get("new"); state.Unhealthy(task) != c.ended {
					t.Errorf("got the status %v", task.Status)
				}
			})
		})
	}
}
