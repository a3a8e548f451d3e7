package hostsettings

import (
	"net/netip"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
)

func onBridge(address string) state.HostSettings {
	return state.HostSettings{Networks: []state.LocalNetwork{{Name: "lan", IPv4Address: address}}}
}

// deployNow is deploy for a task whose status has a time.
func (s *swarm) deployNow(name string, h state.HostSettings) {
	s.stop()
	s.deploy(name, h)
	s.edit(name+"1", func(t *api.Task) { t.Status.AppliedAt = timestamppb.Now() })
	s.lead()
	s.edit(name+"1", func(*api.Task) {})
}

func TestStaticAddressesStartFirst(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.deployNow("dns", onBridge("10.1.0.2"))
		s.deployNow("early", onBridge(""))
		s.expect("early1", "PREPARING told READY")
		<-time.After(maxAddressWait + retryInterval) // in fake time
		s.deployNow("late", onBridge(""))
		s.expect("early1", "READY told RUNNING") // although dns has not started
		s.expect("late1", "PREPARING told READY")
		s.report("dns1", api.TaskState_RUNNING)
		s.expect("late1", "READY told RUNNING")
	})
}

func TestAddressOutsideTheRangeDelaysNoTask(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(_ *testing.T, s *swarm) {
		static := onBridge("10.1.0.2")
		pool := state.AddressPool{Subnet: netip.MustParsePrefix("10.1.0.0/24"), Range: netip.MustParsePrefix("10.1.0.128/25")}
		static.Networks[0].Definition = &state.NetworkDefinition{Driver: "bridge", IPAM: state.NetworkIPAM{Pools: []state.AddressPool{pool}}}
		s.deployNow("dns", static)
		s.deployNow("app", onBridge(""))
		s.expect("app1", "READY told RUNNING")
	})
}

func heldBy(container string) []*skep.LocalNetwork {
	return []*skep.LocalNetwork{{Name: "lan", Members: []*skep.LocalNetworkMember{{Name: container}}}}
}

func TestStaticAddressIsReclaimed(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(_ *testing.T, s *swarm) {
		s.deployNow("app", onBridge(""))
		s.report("app1", api.TaskState_RUNNING)
		s.after(func() { s.taken = heldBy("stranger") })
		s.deployNow("dns", onBridge("10.1.0.2"))
		s.expect("dns1", "PREPARING told READY container stranger has its static address on network lan; "+
			"stop that container, or give one of them another address")
		s.after(func() { s.taken = heldBy("app.1.app1") })
		s.expect("app1", "RUNNING told SHUTDOWN it had the static address of dns")
		s.expect("dns1", "PREPARING told READY")
		s.after(func() { s.taken = nil })
		s.expect("dns1", "READY told RUNNING")
	})
}

func TestTaskThatMayNotReturnKeepsAStaticAddress(t *testing.T) {
	t.Parallel()
	for _, condition := range []api.RestartPolicy_RestartCondition{api.RestartPolicy_NONE, api.RestartPolicy_ON_FAILURE} {
		inSwarm(t, func(_ *testing.T, s *swarm) {
			s.deployNow("app", onBridge(""))
			s.report("app1", api.TaskState_RUNNING)
			s.write(func(tx *store.Tx) error {
				svc, _ := tx.Services.Get("app")
				svc = proto.CloneOf(svc)
				svc.Spec.Task.Restart = &api.RestartPolicy{Condition: condition}
				return tx.Update(svc)
			})
			s.after(func() { s.taken = heldBy("app.1.app1") })
			s.deployNow("dns", onBridge("10.1.0.2"))
			s.expect("app1", "RUNNING told RUNNING")
			s.expect("dns1", "PREPARING told READY container app.1.app1 has its static address on network lan; "+
				"stop that container, or give one of them another address")
		})
	}
}

func TestCrashingServiceReclaimsItsAddressOnlyOnce(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(_ *testing.T, s *swarm) {
		s.deployNow("app", onBridge(""))
		s.report("app1", api.TaskState_RUNNING)
		s.after(func() { s.taken = heldBy("stranger") })
		s.deployNow("dns", onBridge("10.1.0.2"))
		s.edit("dns1", func(t *api.Task) { state.SetCrashes(t, 3) })
		s.after(func() { s.taken = heldBy("app.1.app1") })
		s.expect("app1", "RUNNING told SHUTDOWN it had the static address of dns")

		s.stop()
		s.report("app1", api.TaskState_SHUTDOWN)
		s.addTask("app", "app2")
		s.edit("app2", state.SetHostApplied)
		s.report("app2", api.TaskState_RUNNING)
		s.lead()
		s.after(func() { s.taken = heldBy("app.1.app2") })
		s.expect("app2", "RUNNING told RUNNING")

		s.edit("dns1", state.ClearCrashes) // as after a deploy or a restart
		s.expect("app2", "RUNNING told SHUTDOWN it had the static address of dns")
	})
}
