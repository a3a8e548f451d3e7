package manager

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/ca"
	"skep/internal/sys/vfs"
	"skep/model"
	"skep/store"
)

// A leader change must not leak goroutines, timers or locks, or rewrite unchanged nodes, tasks
// or the cluster.
func TestRepeatedElectionsLeakAndWriteNothing(t *testing.T) { //nolint:paralleltest // it counts goroutines
	synctest.Test(t, func(t *testing.T) {
		m := newUnstartedManager(t)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- m.raft.Load().Run(ctx) }()
		defer func() {
			cancel()
			if err := <-ended; err != nil {
				t.Errorf("raft exited with %v", err)
			}
		}()
		for term, changed := m.replica.term.get(); term == 0; term, changed = m.replica.term.get() {
			<-changed
		}
		leadOnce(t, m)
		err := m.store.Update(ctx, func(tx *store.Tx) error {
			for i := range 100 {
				if err := populate(tx, i); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		leadOnce(t, m)
		synctest.Wait()
		goroutines, version := synctestGoroutines(), m.store.Read().Version()
		for range 100 {
			leadOnce(t, m)
		}
		synctest.Wait()
		if now := m.store.Read().Version(); now != version {
			t.Errorf("100 changes of leader wrote %d times", now-version)
		}
		if now := synctestGoroutines(); now != goroutines {
			t.Errorf("goroutine count changed from %d to %d", goroutines, now)
		}
		if serving, _ := m.serving.get(); serving {
			t.Error("still serving after losing leadership")
		}
	})
}

// synctestGoroutines counts goroutines in synctest bubbles, which excludes the runtime's
// transient ones.
func synctestGoroutines() int {
	stacks := make([]byte, 4<<20)
	return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("synctest bubble "))
}

// newUnstartedManager returns a bootstrapping manager that the test drives in place of Run.
func newUnstartedManager(t *testing.T) *Manager {
	t.Helper()
	root, key, cert, err := ca.Bootstrap(model.NewID(rand.Reader), model.NewID(rand.Reader), time.Now(), ca.DefaultLifetime)
	if err != nil {
		t.Fatal(err)
	}
	var raftKey [ca.RaftKeySize]byte
	_, _ = rand.Read(raftKey[:]) // never fails
	m, err := New(Config{
		RaftKey:  raftKey,
		Identity: ca.NewIdentity(root, cert, time.Now), FS: vfs.NewMem(), Dir: "raft",
		Addr: "127.0.0.1:4242", Founding: &Founding{RootKey: key},
	})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// leadOnce runs one two-second leadership term.
func leadOnce(t *testing.T, m *Manager) {
	t.Helper()
	lost, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- m.lead(t.Context(), lost) }()
	if err := m.AwaitServing(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-time.After(2 * time.Second)
	close(lost)
	if err := <-ended; err == nil {
		t.Error("got no error after losing leadership")
	}
}

// populate adds a node with a task that runs.
func populate(tx *store.Tx, i int) error {
	node, task, service := fmt.Sprintf("n%d", i), fmt.Sprintf("t%d", i), fmt.Sprintf("s%d", i)
	if err := tx.Create(&api.Node{
		Id: node, Status: &api.NodeStatus{State: api.NodeStatus_READY}, Description: &api.NodeDescription{Hostname: node},
		Spec: &api.NodeSpec{Membership: api.NodeSpec_ACCEPTED},
	}); err != nil {
		return err
	}
	spec := api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web"}}}
	if err := tx.Create(&api.Service{Id: service, Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: service}, Task: &spec,
		Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
	}}); err != nil {
		return err
	}
	return tx.Create(&api.Task{
		Id: task, ServiceId: service, Slot: 1, NodeId: node, Spec: &spec, DesiredState: api.TaskState_RUNNING,
		ServiceAnnotations: &api.Annotations{Name: service},
		Status:             &api.TaskStatus{State: api.TaskState_RUNNING},
	})
}
