package audit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

type leader struct{ rpc.Leadership }

func (leader) Leader() (rpc.LeaderInfo, <-chan struct{}) { return rpc.LeaderInfo{Self: true}, nil }

type allowAll struct{ rpc.Guard }

func (allowAll) Unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	return next(ctx, req)
}

func newLog(s *store.Store) *Log { return New(s, leader{}, slog.New(slog.DiscardHandler)) }

// request runs f on s as a handler that user calls.
func request(t testing.TB, l *Log, s *store.Store, user string, f func(*store.Tx) error) error {
	info := &grpc.UnaryServerInfo{FullMethod: api.Control_UpdateService_FullMethodName}
	_, err := l.Guard(allowAll{}).Unary(rights.With(t.Context(), rights.Admin(user)), nil, info,
		func(ctx context.Context, _ any) (any, error) { return nil, s.Update(ctx, f) })
	return err
}

func entries(t *testing.T, l *Log, since *timestamppb.Timestamp) []*skep.AuditEntry {
	t.Helper()
	r, err := l.ListEntries(t.Context(), &skep.ListAuditEntriesRequest{Since: since})
	if err != nil {
		t.Fatal(err)
	}
	return r.Entries
}

// put returns a transaction that stores a service whose image and environment contain value.
func put(id, value string) func(*store.Tx) error {
	return func(tx *store.Tx) error {
		container := &api.ContainerSpec{Image: value, Env: []string{"PASSWORD=" + value}, User: "app"}
		s := &api.Service{Id: id, Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Name: id},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
		}}
		if old, ok := tx.Services.Get(id); ok {
			s.Meta = old.Meta
			return tx.Update(s)
		}
		return tx.Create(s)
	}
}

func TestOnlyStoredChangesAreRecordedWithoutValues(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	l := newLog(s)
	request(t, l, s, "ann", put("web", "hunter1"))
	request(t, l, s, "unchanged", put("web", "hunter1"))
	request(t, l, s, "failed", func(tx *store.Tx) error { return errors.Join(put("web", "x")(tx), errors.New("no")) })
	request(t, l, store.NewFork(s.Read(), store.Config{}), "dry-run", put("web", "x"))
	request(t, l, s, "bob", put("web", "hunter2"))
	request(t, l, s, "eve", func(tx *store.Tx) error { return tx.Remove(store.KindService, "web") })
	var got []string
	for _, e := range entries(t, l, nil) {
		c := e.Changes[0]
		got = append(got, fmt.Sprint(e.User, " ", e.Action, " ", c.Action, " ", c.Kind, " ", c.Name, " ", c.Fields))
		if strings.Contains(e.String(), "hunter") {
			t.Errorf("the entry holds a value: %v", e)
		}
	}
	want := []string{
		"ann Control/UpdateService create service web []",
		"bob Control/UpdateService update service web [task.container.image task.container.env]",
		"eve Control/UpdateService remove service web []",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOwnResourcesHaveReadableNames(t *testing.T) {
	t.Parallel()
	login, _ := state.RegistryLoginResource(&skep.StoredRegistryLogin{Login: &skep.RegistryLogin{Scope: "localhost:1"}})
	claim, _ := state.VolumeClaimResource(&skep.VolumeClaim{Volume: "data", Source: "data", Service: "db"})
	history, _ := state.NewStackHistory(&skep.StackRevisions{Stack: "shop"})
	listed, _ := changedObjects([]store.Change{{New: login}, {Old: claim}, {New: history}, {Old: history}})
	var got []string
	for _, c := range listed {
		got = append(got, c.Action+" "+c.Kind+" "+c.Name)
	}
	want := []string{"create registry-login localhost:1", "remove volume-claim data of db", "remove stack-history shop"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLargeTransactionIsCounted(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	l := newLog(s)
	request(t, l, s, "ann", func(tx *store.Tx) (err error) {
		for i := range maxChanges + 5 {
			err = errors.Join(err, put(fmt.Sprint("s", i), "x")(tx))
		}
		return err
	})
	if e := entries(t, l, nil)[0]; len(e.Changes) != maxChanges || e.Omitted != 5 {
		t.Errorf("%d listed and %d omitted", len(e.Changes), e.Omitted)
	}
}

// Two logs over one store stand for managers that lead in turn.
func TestLogKeepsTheNewestEntriesAcrossLeaders(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	logs := []*Log{newLog(s), newLog(s)}
	logs[0].entries.size, logs[1].entries.size = 3, 3
	var want []string
	for i, turn := range []int{0, 0, 1, 0, 1, 1, 1, 1, 1, 0, 0} {
		user := fmt.Sprint(i)
		if err := request(t, logs[turn], s, user, put("web", user)); err != nil {
			t.Fatal(err)
		}
		// A transaction that is lost after its entry was added must leave no gap.
		s.Update(t.Context(), func(tx *store.Tx) error {
			return errors.Join(logs[turn].entries.add(tx, &skep.AuditEntry{}), errors.New("lost"))
		})
		want = append(want, user)
		var got []string
		for _, e := range entries(t, logs[0], nil) {
			got = append(got, e.User)
		}
		if want = want[max(0, len(want)-3):]; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func TestDenialsDisplaceNoChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := store.NewLocal(store.Config{})
		l := newLog(s)
		l.entries.size = 2
		deny := func(user string) {
			request(t, l, s, user, func(*store.Tx) error { return model.Errorf(model.Denied, "%1000s", "no") })
		}
		request(t, l, s, "ann", put("web", "x"))
		if err := l.Session(rights.With(t.Context(), rights.Admin("ann")), "exec", "web.1", "sh"); err != nil {
			t.Fatal(err)
		}
		deny("bob")
		for range 2 * maxDenials {
			deny("flood")
		}
		if all := entries(t, l, nil); len(all) != 3+denialBurst || all[2].User != "bob" {
			t.Fatalf("%d entries after one user's flood", len(all))
		}
		time.Sleep(denialInterval)
		deny("flood")
		late := entries(t, l, timestamppb.Now())
		if len(late) != 1 || late[0].Omitted != 2*maxDenials-denialBurst || len(late[0].Detail) > maxText+len("…") {
			t.Fatalf("after the flood: %v", late)
		}
		for i := range maxDenials {
			deny(fmt.Sprint("user", i))
		}
		all := entries(t, l, nil)
		if len(all) != 2+maxDenials || all[0].Type != skep.AuditEntry_CHANGE || all[1].Detail != "web.1: sh" {
			t.Errorf("%d entries, starting with %v", len(all), all[:2])
		}
	})
}

func TestUsersCannotWriteEntries(t *testing.T) {
	t.Parallel()
	l := newLog(store.NewLocal(store.Config{}))
	r := &skep.RecordAuditEntryRequest{Entry: &skep.AuditEntry{Type: skep.AuditEntry_SESSION, User: "ann"}}
	if _, err := l.RecordEntry(rights.With(t.Context(), rights.Admin("root")), r); model.KindOf(err) != model.Denied {
		t.Errorf("got %v, want a denial", err)
	}
}

// BenchmarkUpdate measures what an entry adds to the update of a service, with a full log.
func BenchmarkUpdate(b *testing.B) {
	for _, mode := range []string{"plain", "recorded"} {
		b.Run(mode, func(b *testing.B) {
			s := store.NewLocal(store.Config{})
			l := newLog(s)
			for i := range maxEntries {
				request(b, l, s, "ann", put("web", fmt.Sprint("old", i)))
			}
			if mode == "plain" {
				l = newLog(nil)
			}
			for i := 0; b.Loop(); i++ {
				request(b, l, s, "ann", put("web", fmt.Sprint(i)))
			}
		})
	}
}
