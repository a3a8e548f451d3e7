package healthreport

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/access/users"
	"skep/internal/state"
	"skep/store"
)

func TestExpiryOfLastingUsersIsReported(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	created := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	s := store.NewLocal(store.Config{})
	for name, ttl := range map[string]time.Duration{"ci": 365 * day, "guest": 7 * day} {
		r, err := state.UserResource(&skep.User{
			Id: name, Name: name, CreatedAt: timestamppb.New(created), ExpiresAt: timestamppb.New(created.Add(ttl)),
		})
		if err == nil {
			err = s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(r) })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for age, want := range map[time.Duration]string{
		6 * day: "", 350 * day: "", 351 * day: "user ci expires in 14 days", 365 * day: "user ci has expired",
	} {
		h := newCheck(Facts{Now: created.Add(age), Snapshot: s.Read()})
		h.checkUsers()
		var got []string
		for _, p := range h.response.Problems {
			got = append(got, p.What)
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("after %v: got %q, want %q", age, got, want)
		}
	}
}

func TestOldCertificateInUseIsReported(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	now, old, renewed := start, start.Add(20*day), start.Add(365*day)
	s := store.NewLocal(store.Config{Now: func() time.Time { return now }})
	r, _ := state.UserResource(&skep.User{
		Id: "ci", Name: "ci", CreatedAt: timestamppb.New(start), ExpiresAt: timestamppb.New(renewed),
	})
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(r) }); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		age       time.Duration
		presented time.Time
		want      string
	}{
		{0, old, ""},
		{6 * day, time.Time{}, "expires in 14 days"}, // the job has not run since
		{7 * day, renewed, ""},
		{8 * day, old, "expires in 12 days"}, // a second job
		{8*day + time.Minute, renewed, "expires in 11 days"},
		{9 * day, time.Time{}, ""},
		{10 * day, old, "expires in 10 days"},
		{21 * day, time.Time{}, "has expired"},
		{22 * day, renewed, ""},
	} {
		now = start.Add(step.age)
		if !step.presented.IsZero() {
			use := &skep.RecordCertificateUseRequest{UserId: "ci", ExpiresAt: timestamppb.New(step.presented)}
			if _, err := (&users.Uses{Store: s}).RecordUse(t.Context(), use); err != nil {
				t.Fatal(err)
			}
		}
		h := newCheck(Facts{Now: now, Snapshot: s.Read()})
		h.checkUsers()
		got := ""
		for _, p := range h.response.Problems {
			got += strings.TrimPrefix(p.What, "a certificate that user ci still uses ")
		}
		if got != step.want {
			t.Errorf("after %v: got %q, want %q", step.age, got, step.want)
		}
	}
}
