package insight

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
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
		f := facts{now: created.Add(age), snapshot: s.Read()}
		h := healthCheck{facts: f, response: &skep.ClusterHealthResponse{}}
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
