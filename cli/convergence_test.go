package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/converge"
	"skep/store"
)

// meteredConn counts response bytes.
type meteredConn struct {
	grpc.ClientConnInterface
	received int
}

func (c *meteredConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, request, response, options...)
	c.received += proto.Size(response.(proto.Message))
	return err
}

func (c *meteredConn) ctl(t *testing.T, line string) result {
	var out, errs strings.Builder
	a := command.NewApp(output.Streams{Out: &out, Err: &errs}, &command.Connection{GRPC: c})
	code := run(t.Context(), a, strings.Fields(line))
	return result{code, out.String(), errs.String()}
}

// deploy creates the service web with a task in the given status in every slot.
func (s *swarm) deploy(flags string, taskStatus *api.TaskStatus) {
	id := strings.TrimSpace(s.must("service create -d web --image web " + flags).out)
	svc, _ := s.store.Read().Services.Get(id)
	for i := range svc.Spec.GetReplicated().Replicas {
		s.write(func(tx *store.Tx) error {
			return tx.Create(&api.Task{
				Id: fmt.Sprint("t", i+1), ServiceId: id, Slot: i + 1, NodeId: "m1",
				Spec: svc.Spec.Task, SpecVersion: svc.SpecVersion, DesiredState: api.TaskState_RUNNING, Status: taskStatus,
			})
		})
	}
}

func TestStatusOfServices(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 0)
		conn := &meteredConn{ClientConnInterface: s.conn}
		s.deploy("", &api.TaskStatus{State: api.TaskState_RUNNING})
		conn.ctl(t, "service update web --constraint node.role==manager").expect(t, command.ExitOK, "web: 1/1 running\n")
		conn.ctl(t, "service create each --image web --mode global --constraint node.role==worker").
			expect(t, command.ExitOK, "Warning: service each: no eligible node: 1 not matching node.role==worker\n")
		conn.ctl(t, "service update -d each --force").expect(t, command.ExitOK, "Warning: service each: no eligible node")
		s.editNode("m1", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		conn.ctl(t, "service ls").expect(t, command.ExitOK, "each", "0/0", "no eligible node", "web", "0/1", "web.1: node host-m1 is down\n")
		conn.ctl(t, "service wait web --timeout 1s").expect(t, command.ExitTimeout, "timed out after 1s waiting for service web to converge: 0/1 running")
	})
}

func TestServiceListDoesNotDownloadTasks(t *testing.T) {
	t.Parallel()
	const envSize = 100_000
	s := newSwarm(t, 1, 0)
	s.deploy("--replicas 20 -e A="+strings.Repeat("x", envSize), &api.TaskStatus{State: api.TaskState_PENDING, Err: "no suitable node"})
	conn := &meteredConn{ClientConnInterface: s.conn}
	conn.ctl(t, "service ls").expect(t, command.ExitOK, "0/20", "no suitable node")
	if conn.received > envSize+1000 {
		t.Errorf("received %d bytes, want little more than one spec of %d", conn.received, envSize)
	}
}

func TestJobListShowsWhyAJobFailed(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, 1, 0)
	id := strings.TrimSpace(s.must("job run -d once --image web --restart-condition none").out)
	job, _ := s.store.Read().Services.Get(id)
	s.write(func(tx *store.Tx) error {
		return tx.Create(&api.Task{
			Id: "t1", ServiceId: job.Id, NodeId: "m1", Spec: job.Spec.Task, JobIteration: job.GetJobStatus().GetJobIteration(),
			DesiredState: api.TaskState_SHUTDOWN, Status: &api.TaskStatus{State: api.TaskState_FAILED, Err: "no database"},
		})
	})
	s.ctl("job", "ls").expect(t, command.ExitOK, "0/1", "once.0: no database; it will not be restarted\n")
}

func TestWaitRestartsStabilityCheckForNewTask(t *testing.T) {
	t.Parallel()
	w := converge.NewWaiter(&api.ServiceSpec{}, false, 2*time.Second)
	for _, poll := range []struct {
		now, started int64
		reached      bool
	}{{100, 100, false}, {102, 101, false}, {103, 101, false}, {104, 101, true}} {
		s, err := w.Step(time.Unix(poll.now, 0), &skep.ServiceConvergence{
			State: skep.ServiceConvergence_CONVERGED, Desired: 1, Running: 1, UpToDate: 1, RunningSince: &timestamppb.Timestamp{Seconds: poll.started},
		})
		if err != nil || s.Reached != poll.reached {
			t.Errorf("poll %+v: got %+v, %v", poll, s, err)
		}
	}
}
