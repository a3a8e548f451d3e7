package dashboard

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"skep/api/skep"
)

func TestOpenPageRarelyRunsACredentialHelper(t *testing.T) {
	t.Parallel()
	for _, duration := range []time.Duration{0, leaderTimeout} { // the page does not wait for the slow one
		synctest.Test(t, func(t *testing.T) {
			f, runs := newFixture(t), 0
			f.runHelper = func(ctx context.Context) error {
				runs++
				select {
				case <-time.After(duration):
				case <-ctx.Done():
				}
				return ctx.Err()
			}
			if _, err := f.logins.Login(t.Context(), &skep.RegistryLoginRequest{Scope: "127.0.0.1:1", Helper: "h"}); err != nil {
				t.Fatal(err)
			}
			runs = 0
			for range 100 {
				time.Sleep(30 * time.Second)
				f.page("/")
			}
			if runs == 0 || runs > 2 {
				t.Errorf("a helper that takes %v ran %d times in 50 minutes", duration, runs)
			}
		})
	}
}
