package backupserver_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/access/users"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/backup/withdrawals"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

const (
	// promised is how soon a withdrawal reaches the repository.
	promised = 10 * time.Second
	year     = 365 * day

	annRemoved = "user ann is removed"
)

// withAccess runs a test after a backup of a swarm with the admins ann and bob, the dashboard token t1 and join tokens.
func withAccess(t *testing.T, name string, run func(f *fixture, saved *store.Snapshot)) {
	scenario(t, name, one, func(f *fixture) {
		root, key, err := ca.NewRoot(time.Now())
		f.must(err)
		rootCA, err := ca.NewRootCA(root, key)
		f.must(err)
		f.editCluster(func(c *api.Cluster) { c.RootCa = rootCA })
		f.putUser("ann", "ann", skep.Rights_ADMIN, year)
		f.putUser("bob", "bob", skep.Rights_ADMIN, year)
		f.Do(func(tx *store.Tx) error { return collection.UserAuthorities().Put(tx, &skep.UserAuthority{}) })
		f.putToken("t1", year)
		f.configure()
		f.pass(promised)
		run(f, f.backUpState())
	})
}

// backUpState runs a backup, and returns the state that it has saved.
func (f *fixture) backUpState() *store.Snapshot {
	f.t.Helper()
	f.run(time.Minute + midStep)
	saved := f.Store.Read()
	f.pass(10 * time.Minute)
	f.expectResult("")
	f.takeSteps()
	return saved
}

func (f *fixture) editCluster(edit func(*api.Cluster)) {
	f.Do(func(tx *store.Tx) error {
		c, _ := tx.Clusters.Get("swarm")
		c = proto.CloneOf(c)
		edit(c)
		return tx.Update(c)
	})
}

func (f *fixture) putUser(id, name string, role skep.Rights_Role, ttl time.Duration) {
	u := &skep.User{Id: id, Name: name, Rights: &skep.Rights{Role: role}, ExpiresAt: timestamppb.New(time.Now().Add(ttl))}
	f.Do(func(tx *store.Tx) error { return collection.Users().Put(tx, u) })
}

func (f *fixture) putToken(id string, ttl time.Duration) {
	token := state.DashboardToken{Expires: time.Now().Add(ttl)}
	f.Do(func(tx *store.Tx) error { return collection.Put(tx, token.Resource(id)) })
}

func (f *fixture) remove(id string) {
	f.Do(func(tx *store.Tx) error { return tx.Remove(store.KindResource, id) })
}

func (f *fixture) source() *withdrawals.Source {
	return &withdrawals.Source{History: f.repository.history(), Dump: f.repository.dump, StateKey: f.stateKey}
}

// expectWithdrawn restores a state, and checks how each line about a withdrawal begins.
func (f *fixture) expectWithdrawn(saved *store.Snapshot, want ...string) *store.Store {
	f.t.Helper()
	restored := store.NewFork(saved, store.Config{})
	result, err := f.source().Apply(f.t.Context(), restored, saved.Version())
	f.must(err)
	got := strings.FieldsFunc(result.Changes, func(r rune) bool { return r == '\n' })
	if !slices.EqualFunc(got, want, strings.HasPrefix) || !result.Recorded {
		f.t.Errorf("got %+v, want %q", result, want)
	}
	return restored
}

// recoverFrom starts a swarm from a state, and has it take the repository over.
func (f *fixture) recoverFrom(restored *store.Store) *fixture {
	other := newFixture(f.t, one)
	other.Store, other.leader.Store = restored, restored
	other.repository, other.stateKey = f.repository, f.stateKey
	f.must(backupserver.Suspend(f.t.Context(), restored))
	other.lead()
	f.must(other.control(skep.ControlBackupsRequest_RESUME))
	f.pass(promised)
	return other
}

func (f *fixture) expectRecords(want int) {
	f.t.Helper()
	if got := f.repository.history().Access; len(got) != want {
		f.t.Errorf("got the access records %v, want %d", got, want)
	}
}

func TestRestoreAppliesLaterWithdrawals(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*fixture)
		want   []string
	}{
		"a removed user": {func(f *fixture) { f.remove("ann") }, []string{annRemoved}},
		"a user with a new key": {func(f *fixture) {
			f.remove("ann")
			f.putUser("ann2", "ann", skep.Rights_ADMIN, year)
		}, []string{annRemoved}},
		"a lesser role":   {func(f *fixture) { f.putUser("ann", "ann", skep.Rights_READ, year) }, []string{"user ann is limited to role=read expires=2000-12-31"}},
		"a shorter life":  {func(f *fixture) { f.putUser("ann", "ann", skep.Rights_ADMIN, day) }, []string{"user ann is limited to role=admin expires=2000-01-02"}},
		"a longer life":   {func(f *fixture) { f.putUser("ann", "ann", skep.Rights_ADMIN, 2*year) }, nil},
		"a revoked token": {func(f *fixture) { f.remove("t1") }, []string{"dashboard token t1 is revoked"}},
		"a rotated worker token": {func(f *fixture) {
			f.editCluster(func(c *api.Cluster) { c.RootCa.JoinTokens.Worker = "later" })
		}, []string{"the worker join token is replaced"}},
		"a rotated manager token": {func(f *fixture) {
			f.editCluster(func(c *api.Cluster) { c.RootCa.JoinTokens.Manager = "later" })
		}, []string{"the manager join token is replaced"}},
	} {
		withAccess(t, name, func(f *fixture, saved *store.Snapshot) {
			c.change(f)
			f.pass(promised)
			restored := f.expectWithdrawn(saved, c.want...).Read()
			lacks := withdrawals.CredentialsOf(restored).Lacks(withdrawals.CredentialsOf(saved), time.Now())
			if lacks != (c.want != nil) {
				f.t.Errorf("the restored swarm lacks a credential: %t", lacks)
			}
			f.expectSteps()
		})
	}
	withAccess(t, "no record is written without a withdrawal", func(f *fixture, saved *store.Snapshot) {
		f.putUser("eve", "eve", skep.Rights_ADMIN, year)
		f.putToken("t2", time.Minute)
		f.pass(time.Hour)
		f.remove("t2")
		f.pass(promised)
		f.expectRecords(0)
		f.expectWithdrawn(saved)
	})
	withAccess(t, "an earlier record removes no later user", func(f *fixture, first *store.Snapshot) {
		f.remove("ann")
		f.pass(promised)
		f.putUser("eve", "eve", skep.Rights_READ, year)
		second := f.backUpState()
		f.expectWithdrawn(second)
		f.expectWithdrawn(first, annRemoved)
		f.remove("eve")
		f.pass(promised)
		f.expectWithdrawn(second, "user eve is removed")
	})
	withAccess(t, "a record gives nothing", func(f *fixture, _ *store.Snapshot) {
		f.putUser("bob", "bob", skep.Rights_READ, year)
		saved := f.backUpState()
		f.putUser("bob", "bob", skep.Rights_ADMIN, 2*year)
		f.putUser("eve", "eve", skep.Rights_ADMIN, year)
		f.pass(promised)
		restored := f.expectWithdrawn(saved).Read()
		if got, want := users.Admitted(restored, time.Now()), users.Admitted(saved, time.Now()); !slices.Equal(got, want) {
			f.t.Errorf("got the users %q, want %q", got, want)
		}
	})
	withAccess(t, "the retention keeps the latest record for ever", func(f *fixture, saved *store.Snapshot) {
		for _, id := range []string{"ann", "t1"} {
			f.remove(id)
			f.pass(promised)
		}
		f.expectRecords(2)
		f.hurried.Store(true)
		f.pass(200 * day)
		f.expectRecords(1)
		f.expectWithdrawn(saved, annRemoved, "dashboard token t1")
	})
}

func TestWithdrawalsReachTheRepository(t *testing.T) {
	t.Parallel()
	withAccess(t, "during a run", func(f *fixture, saved *store.Snapshot) {
		f.run(time.Minute + midStep)
		during := f.Store.Read()
		f.remove("ann")
		f.pass(promised)
		f.expectWithdrawn(saved, annRemoved)
		f.pass(time.Hour)
		f.expectResult("")
		f.expectWithdrawn(during, annRemoved)
	})
	for step, action := range map[string]skep.ControlBackupsRequest_Action{
		"check": skep.ControlBackupsRequest_CHECK, "forget": skep.ControlBackupsRequest_PRUNE,
	} {
		withAccess(t, "by interrupting a "+action.String(), func(f *fixture, saved *store.Snapshot) {
			f.must(f.control(action))
			f.pass(midStep)
			f.remove("ann")
			f.pass(promised)
			f.expectWithdrawn(saved, annRemoved)
			f.pass(time.Hour)
			f.expectSteps(step, step, "prune")
		})
	}
	withAccess(t, "while an earlier one is written", func(f *fixture, saved *store.Snapshot) {
		f.remove("ann")
		f.pass(time.Second / 2)
		f.remove("bob")
		f.pass(promised)
		f.expectWithdrawn(saved, annRemoved, "user bob is removed")
	})
	withAccess(t, "under the next leader", func(f *fixture, saved *store.Snapshot) {
		f.resign()
		f.remove("ann")
		f.lead()
		f.pass(promised)
		f.expectWithdrawn(saved, annRemoved)
	})
	withAccess(t, "after an upgrade", func(f *fixture, saved *store.Snapshot) {
		f.resign()
		f.remove("ann")
		plan := f.plan()
		plan.Withdrawals = nil
		f.Do(func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
		f.lead()
		f.pass(promised)
		f.expectWithdrawn(saved, annRemoved)
	})
	for _, step := range []string{"list", "access"} {
		withAccess(t, "after a failure of "+step, func(f *fixture, saved *store.Snapshot) {
			f.fail(step, restic.ErrFull)
			f.remove("ann")
			f.pass(time.Hour)
			if plan := f.plan(); !coverage.WithdrawalUnwritten(plan) || !strings.Contains(plan.Withdrawals.Error, "is full") {
				f.t.Errorf("got %v", plan.Withdrawals)
			}
			f.resign()
			f.lead()
			f.pass(time.Hour)
			f.fail(step, nil)
			f.pass(time.Minute + promised)
			f.expectWithdrawn(saved, annRemoved)
			if coverage.WithdrawalUnwritten(f.plan()) {
				f.t.Errorf("got %v", f.plan().Withdrawals)
			}
		})
	}
	withAccess(t, "without blocking the prune of a full storage", func(f *fixture, _ *store.Snapshot) {
		f.fail("access", restic.ErrFull)
		f.remove("ann")
		f.pass(promised)
		f.must(f.control(skep.ControlBackupsRequest_PRUNE))
		f.pass(time.Hour)
		f.expectSteps("forget", "prune")
	})
	withAccess(t, "again after a repair has removed the record", func(f *fixture, saved *store.Snapshot) {
		f.remove("ann")
		f.pass(promised)
		f.must(f.Forget(f.t.Context(), []string{f.repository.history().Access[0].ID}))
		f.backUpState()
		f.expectWithdrawn(saved, annRemoved)
	})
}

func TestWithdrawalsOfSwarmsWithOneID(t *testing.T) {
	t.Parallel()
	withAccess(t, "a second restore", func(f *fixture, first *store.Snapshot) {
		f.backUpState()
		second := f.backUpState()
		f.remove("ann")
		f.pass(promised)
		f.resign()
		recovered := f.recoverFrom(f.expectWithdrawn(first, annRemoved))
		defer recovered.resign()
		recovered.remove("bob")
		f.pass(promised)
		if recovered.Store.Read().Version() >= second.Version() {
			f.t.Fatal("the restore has not set the version back")
		}
		f.expectWithdrawn(first, annRemoved, "user bob is removed")
		f.expectWithdrawn(second, annRemoved, "user bob is removed")
	})
	withAccess(t, "a restored swarm writes once it is resumed", func(f *fixture, saved *store.Snapshot) {
		restored := f.clone(true)
		defer restored.resign()
		restored.remove("ann")
		f.pass(time.Hour)
		f.expectRecords(0)
		f.must(restored.control(skep.ControlBackupsRequest_RESUME))
		f.pass(promised)
		f.expectWithdrawn(saved, annRemoved)
	})
	withAccess(t, "a superseded swarm writes once it takes the repository back", func(f *fixture, saved *store.Snapshot) {
		f.remove("ann")
		f.pass(promised)
		other := f.recoverFrom(store.NewFork(saved, store.Config{}))
		defer other.resign()
		other.remove("t1")
		f.remove("bob")
		f.pass(promised)
		f.expectSuperseded(true)
		f.expectRecords(2)
		f.must(f.control(skep.ControlBackupsRequest_RESUME))
		f.pass(promised)
		f.expectWithdrawn(saved, annRemoved, "user bob is removed")
	})
}

func TestUnusableAccessRecord(t *testing.T) {
	t.Parallel()
	failing := func(err error) func(*withdrawals.Source) {
		return func(s *withdrawals.Source) {
			s.Dump = func(context.Context, string, string, io.Writer) error { return err }
		}
	}
	for name, spoil := range map[string]func(*withdrawals.Source){
		"damaged":    failing(restic.ErrDamaged),
		"empty":      failing(nil),
		"false tags": func(s *withdrawals.Source) { s.History.Access[0].Version++ },
		"not listed": func(s *withdrawals.Source) { s.History.Access, s.Incomplete = nil, true },
	} {
		withAccess(t, name, func(f *fixture, saved *store.Snapshot) {
			f.remove("ann")
			f.pass(promised)
			source, restored := f.source(), store.NewFork(saved, store.Config{})
			spoil(source)
			result, err := source.Apply(f.t.Context(), restored, saved.Version())
			f.must(err)
			before, after := withdrawals.Record(saved), withdrawals.Record(restored.Read())
			keepsJoinToken := bytes.Equal(before.WorkerTokenDigest, after.WorkerTokenDigest) || bytes.Equal(before.ManagerTokenDigest, after.ManagerTokenDigest)
			if len(after.Users)+len(after.DashboardTokenIds) > 0 || keepsJoinToken || result.Unreadable == "" {
				f.t.Errorf("some access is left after %+v", result)
			}
		})
	}
	withAccess(t, "a fault of the storage fails the restore", func(f *fixture, saved *store.Snapshot) {
		f.remove("ann")
		f.pass(promised)
		source, refused := f.source(), errors.New("connection refused")
		failing(refused)(source)
		if _, err := source.Apply(f.t.Context(), store.NewFork(saved, store.Config{}), saved.Version()); !errors.Is(err, refused) {
			f.t.Errorf("got %v", err)
		}
	})
}
