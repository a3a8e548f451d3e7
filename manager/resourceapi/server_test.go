package resourceapi_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/testing/badinput"
	"skep/manager/resourceapi"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// serve returns a server over a store with two networks, one of them attachable.
func serve(tb testing.TB) (*resourceapi.Server, *store.Store) {
	tb.Helper()
	s := store.NewLocal(store.Config{Freeze: true})
	if _, err := s.Propose(func(tx *store.Tx) error {
		for _, name := range []string{"open", "closed"} {
			if err := tx.Create(&api.Network{Id: name + "-id", DriverState: &api.Driver{Name: "macvlan"}, Spec: &api.NetworkSpec{
				Annotations: &api.Annotations{Name: name}, Attachable: name == "open"}}); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		tb.Fatal(err)
	}
	ids := 0
	return &resourceapi.Server{Store: s, NewID: func() string { ids++; return "t" + strconv.Itoa(ids) }}, s
}

func on(t *testing.T, node string) context.Context {
	t.Helper()
	return rpc.WithCaller(t.Context(), rpc.Identity{NodeID: node})
}

func TestAttachAndDetach(t *testing.T) {
	t.Parallel()
	server, s := serve(t)
	r, err := server.AttachNetwork(on(t, "a"), &api.AttachNetworkRequest{
		Config: &api.NetworkAttachmentConfig{Target: "open", Addresses: []string{"10.0.1.7"}}, ContainerId: "c"})
	if err != nil {
		t.Fatal(err)
	}
	task, ok := s.Read().Tasks.Get(r.GetAttachmentId())
	if !ok || task.GetNodeId() != "a" || task.GetSpec().GetAttachment().GetContainerId() != "c" || task.GetDesiredState() != api.TaskState_RUNNING {
		t.Fatalf("the container is task %v, want a task on its node with desired state RUNNING", task)
	}
	if how := task.GetSpec().GetNetworks()[0]; how.GetTarget() != "open-id" || how.GetAddresses()[0] != "10.0.1.7" {
		t.Errorf("got attachment %v, want the network's ID and the requested address", how)
	}
	if _, err := server.DetachNetwork(on(t, "b"), &api.DetachNetworkRequest{AttachmentId: task.GetId()}); model.KindOf(err) != model.Denied {
		t.Errorf("detach by another node: %v", err)
	}
	if _, err := server.DetachNetwork(on(t, "a"), &api.DetachNetworkRequest{AttachmentId: task.GetId()}); err != nil || s.Read().Tasks.Len() != 0 {
		t.Errorf("the container is still attached: %v", err)
	}
}

func TestInvalidAttachments(t *testing.T) {
	t.Parallel()
	server, s := serve(t)
	for target, want := range map[string]model.Kind{"": model.Invalid, "nowhere": model.NotFound, "closed": model.Denied} {
		if _, err := server.AttachNetwork(on(t, "a"), &api.AttachNetworkRequest{Config: &api.NetworkAttachmentConfig{Target: target}}); model.KindOf(err) != want {
			t.Errorf("network %q: got %v, want kind %v", target, err, want)
		}
	}
	if s.Read().Tasks.Len() != 0 {
		t.Error("a rejected attachment created a task")
	}
}

func TestAttachmentLimit(t *testing.T) {
	t.Parallel()
	server, s := serve(t)
	attach := func(node string) error {
		_, err := server.AttachNetwork(on(t, node), &api.AttachNetworkRequest{Config: &api.NetworkAttachmentConfig{Target: "open"}})
		return err
	}
	for range 1000 {
		if err := attach("a"); err != nil {
			t.Fatal(err)
		}
	}
	if err := attach("a"); model.KindOf(err) != model.Exhausted || s.Read().Tasks.Len() != 1000 {
		t.Errorf("over the limit: got %v with %d attachments", err, s.Read().Tasks.Len())
	}
	if err := attach("b"); err != nil {
		t.Errorf("another node: %v", err)
	}
}

func TestBadRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	good := []proto.Message{
		&api.AttachNetworkRequest{Config: &api.NetworkAttachmentConfig{Target: "open"}, ContainerId: "c"},
		&api.DetachNetworkRequest{AttachmentId: "a"},
	}
	badinput.Try(t, &api.ResourceAllocator_ServiceDesc, func(tb testing.TB) badinput.Server {
		server, s := serve(tb)
		return badinput.Server{Impl: server, State: func() string { return fmt.Sprint(s.Read().Version()) }}
	}, good, func(err error) bool { return err == nil || model.KindOf(err) != model.Internal })
}

func TestAttachToAnUnallocatedNetwork(t *testing.T) {
	t.Parallel()
	server, s := serve(t)
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		return tx.Create(&api.Network{Id: "void", Spec: &api.NetworkSpec{Attachable: true}})
	}); err != nil {
		t.Fatal(err)
	}
	_, err := server.AttachNetwork(on(t, "a"), &api.AttachNetworkRequest{Config: &api.NetworkAttachmentConfig{Target: "void"}})
	if model.KindOf(err) != model.Precondition || s.Read().Tasks.Len() > 0 {
		t.Errorf("got %v and %d tasks, want a refusal", err, s.Read().Tasks.Len())
	}
}
