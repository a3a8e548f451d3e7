package backupserver_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/restic"
	"skep/store"
	"skep/store/collection"
)

func (f *fixture) expectHolders(want ...string) {
	f.t.Helper()
	if got := f.plan().KeyHolders; !slices.Equal(got, want) {
		f.t.Errorf("got the key holders %q, want %q", got, want)
	}
}

// recordManagers runs that part of the leader until the returned function is called.
func (f *fixture) recordManagers() (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = f.leader.RecordManagers(ctx) })
	f.pass(time.Second)
	return func() { cancel(); running.Wait() }
}

func (f *fixture) setRole(id string, role api.NodeRole) {
	f.Do(func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		n = proto.CloneOf(n)
		n.Role = role
		return tx.Update(n)
	})
	f.pass(time.Second)
}

func TestKeyHolders(t *testing.T) {
	t.Parallel()
	configured(t, "a node gets the credentials with its first data", "db b data; cache c tmp skep.backup=off", func(f *fixture) {
		f.leader.Ask = backupserver.RecordingHolders(f.Store, f.ask)
		if got := f.probes.Load(); got != 2 {
			f.t.Errorf("%d nodes have tried the repository, want the manager and b", got)
		}
		f.run(time.Hour)
		f.expectHolders("a", "ad", "b", "bd")
		f.Deploy("wiki c pages")
		f.run(time.Hour)
		f.expectHolders("a", "ad", "b", "bd", "c", "cd")
	})
	configured(t, "a former manager stays one", "db a data", func(f *fixture) {
		defer f.recordManagers()()
		f.setRole("cd", api.NodeRole_MANAGER)
		f.setRole("cd", api.NodeRole_WORKER)
		f.configure()
		f.expectHolders("a", "ad", "c", "cd")
	})
	configured(t, "release 0.4.0 gave them to every paired machine", "db a data", func(f *fixture) {
		plan := f.plan()
		plan.KeyHolders = nil
		f.Do(func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
		defer f.recordManagers()()
		f.expectHolders("a", "ad", "b", "bd", "c", "cd")
	})
}

func TestAppendOnlyStorage(t *testing.T) {
	t.Parallel()
	expect := func(f *fixture, appendOnly bool) {
		f.t.Helper()
		if plan := f.plan(); plan.AppendOnly != appendOnly || plan.RetentionError != "" || plan.CheckError != "" {
			f.t.Errorf("got the plan %v", plan)
		}
	}
	configured(t, "found by a run", one, func(f *fixture) {
		f.fail("forget data@a swarm", restic.ErrAppendOnly)
		f.run(time.Hour)
		f.expectResult("")
		f.takeSteps()
		f.must(f.control(skep.ControlBackupsRequest_CHECK))
		f.pass(10 * time.Minute)
		f.expectSteps("check")
		expect(f, true)

		f.fail("forget data@a swarm", nil)
		f.run(time.Hour)
		expect(f, false)
	})
	configured(t, "found by a check", one, func(f *fixture) {
		f.fail("prune", restic.ErrAppendOnly)
		f.must(f.control(skep.ControlBackupsRequest_CHECK))
		f.pass(10 * time.Minute)
		expect(f, true)
	})
}

func TestRestoredSwarmUsesTheRecoveryFile(t *testing.T) {
	t.Parallel()
	configured(t, "edited", one, func(f *fixture) {
		want, err := backupserver.Keys(f.Store.Read())
		f.must(err)
		want.Repository = &skep.BackupRepository{Location: "rest:https://me:new@copy/shop", Password: "secret"}
		f.must(backupserver.UseRepository(f.t.Context(), f.Store, want.Repository))
		if got, _ := backupserver.Keys(f.Store.Read()); !proto.Equal(got, want) || f.plan().Location != "rest:https://me:***@copy/shop" {
			f.t.Errorf("got %v at %s", got, f.plan().Location)
		}
	})
}
