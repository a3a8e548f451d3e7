package orchestrator_test

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

// BenchmarkScaleByOne adds one replica to a large service, using a freshly decoded spec.
func BenchmarkScaleByOne(b *testing.B) {
	for _, replicas := range []uint64{100, 10_000} {
		b.Run(fmt.Sprintf("replicas=%d", replicas), func(b *testing.B) {
			b.ReportAllocs()
			c := looptest.New(orchestrator.Loop())
			c.Draw(b, fmt.Sprintf("service web replicas=%d", replicas))
			c.Settle(b)
			n := replicas
			for b.Loop() {
				n++
				c.Do(b, func(tx *store.Tx) error {
					old, _ := tx.Services.Get("web")
					svc := model.Shallow(old)
					svc.Spec = proto.CloneOf(old.GetSpec())
					svc.Spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: n}}
					svc.SpecVersion = old.GetMeta().GetVersion()
					return tx.Update(svc)
				})
				c.Settle(b)
			}
		})
	}
}

// BenchmarkRollingUpdate replaces all tasks of a service, 500 at a time, with agents that respond
// instantly.
func BenchmarkRollingUpdate(b *testing.B) {
	const replicas = 5000
	b.ReportAllocs()
	c := looptest.New(orchestrator.Loop())
	c.Draw(b, "node a")
	c.Draw(b, fmt.Sprintf("service web replicas=%d update.parallelism=500 update.monitor=0s", replicas))
	obey := func() (busy bool) {
		c.Settle(b)
		c.Do(b, func(tx *store.Tx) error {
			for _, t := range slices.Collect(tx.TasksOf("web")) {
				next, state := model.Shallow(t), t.GetStatus().GetState()
				switch {
				case t.GetDesiredState() > api.TaskState_RUNNING && state < api.TaskState_SHUTDOWN:
					state = api.TaskState_SHUTDOWN
				case t.GetDesiredState() == api.TaskState_RUNNING && state < api.TaskState_RUNNING:
					state = api.TaskState_RUNNING
				case t.GetDesiredState() == api.TaskState_READY && state < api.TaskState_READY:
					state = api.TaskState_READY
				default:
					continue
				}
				busy = true
				next.NodeId, next.Status = "a", &api.TaskStatus{State: state, AppliedAt: timestamppb.New(c.Now())}
				if err := tx.Update(next); err != nil {
					return err
				}
			}
			return nil
		})
		return busy
	}
	for obey() {
	}
	for i := 0; b.Loop(); i++ {
		c.Draw(b, fmt.Sprintf("service web image=%d", i))
		for obey() {
		}
		b.StopTimer()
		c.Do(b, func(tx *store.Tx) error { // no reaper runs here
			for _, t := range slices.Collect(tx.TasksOf("web")) {
				if t.GetDesiredState() > api.TaskState_RUNNING {
					if err := tx.Delete(t); err != nil {
						return err
					}
				}
			}
			return nil
		})
		b.StartTimer()
	}
}

// BenchmarkLead measures a new leader reconciling a converged global service.
func BenchmarkLead(b *testing.B) {
	for _, nodes := range []int{100, 1000} {
		b.Run(fmt.Sprintf("nodes=%d/services=20", nodes), func(b *testing.B) {
			b.ReportAllocs()
			c := looptest.New(orchestrator.Loop())
			for i := range nodes {
				c.Draw(b, fmt.Sprintf("node n%d", i))
			}
			for i := range 20 {
				c.Draw(b, fmt.Sprintf("service s%d mode=global", i))
			}
			c.Settle(b)
			for b.Loop() {
				c.Lead()
				c.Settle(b)
			}
		})
	}
}
