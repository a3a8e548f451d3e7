package hostsettings

import (
	"errors"
	"testing"

	"skep/api"
	"skep/internal/state"
)

var oneCPU = state.Limits{CPUSet: "0"}

// deployLimited creates a service with the limit oneCPU, and a task of it whose container the engine has created.
func (s *swarm) deployLimited(name string, h state.HostSettings) {
	c := &api.ContainerSpec{Image: "image"}
	state.SetHostSettings(c, h)
	state.SetLimits(c, oneCPU)
	task := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}
	s.create(&api.Service{Id: name, Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: name}, Task: task}})
	s.addTask(name, name+"1")
}

func TestTaskWaitsForItsLimits(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.after(func() { s.failure = errors.New("no link") })
		s.deployLimited("web", state.HostSettings{})
		s.expect("web1", "PREPARING told READY swarmd on node engine has not applied its limits: no link")
		s.after(func() { s.failure, s.isOld = nil, true })
		s.lead()
		s.report("web1", api.TaskState_READY)
		s.expect("web1", "PREPARING told READY node engine lacks "+string(state.NeedLimits))
		s.after(func() { s.isOld = false })
		s.expect("web1", "READY told RUNNING")
		if len(s.recreated) != 0 || len(s.limited) != 1 || s.limited[0].Limits != oneCPU.String() {
			t.Errorf("got the exchanges %v and the updates %v", s.recreated, s.limited)
		}
	})
}

func TestTaskWhoseLimitsAreRefusedNeverStarts(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.after(func() { s.refusal = "invalid limit" })
		s.deployLimited("web", state.HostSettings{})
		s.expect("web1", "REJECTED told READY invalid limit")
	})
}

func TestRecreatedContainerGetsItsLimits(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.deployLimited("hub", withStick)
		s.expect("hub1", "READY told RUNNING")
		if len(s.limited) != 0 || len(s.recreated) != 1 || s.recreated[0].Limits != oneCPU.String() {
			t.Errorf("got the exchanges %v and the updates %v", s.recreated, s.limited)
		}
	})
}
