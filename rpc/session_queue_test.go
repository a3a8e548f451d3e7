package rpc

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"skep/model"
)

// silentStream discards sent messages.
type silentStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s silentStream) Context() context.Context { return s.ctx }
func (silentStream) SendMsg(any) error          { return nil }

func TestSessionSetupIsQueued(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newSessionQueue()
		inside := make(chan *queuedStream, 3*maxSessionSetups())
		for i := range 3 * maxSessionSetups() {
			go func() {
				if queuedStream, err := e.acquire(fmt.Sprint("n", i), silentStream{ctx: t.Context()}); err == nil {
					inside <- queuedStream
				}
			}()
		}
		synctest.Wait()
		if len(inside) != maxSessionSetups() {
			t.Fatalf("%d are served at a time, want %d", len(inside), maxSessionSetups())
		}
		sent, failed := <-inside, <-inside
		if err := sent.SendMsg(nil); err != nil {
			t.Fatal(err)
		}
		sent.release() // as when the stream ends later
		failed.release()
		synctest.Wait()
		if len(inside) != maxSessionSetups() {
			t.Errorf("%d are served after two have been, want %d", len(inside), maxSessionSetups())
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := e.acquire("gone", silentStream{ctx: gone}); err == nil {
			t.Error("a canceled stream acquired a slot")
		}
		for range 3*maxSessionSetups() - 2 {
			(<-inside).release()
		}
	})
}

func TestSilentStreamReleasesItsSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newSessionQueue()
		for i := range maxSessionSetups() {
			if _, err := e.acquire(fmt.Sprint("n", i), silentStream{ctx: t.Context()}); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		next, err := e.acquire("next", silentStream{ctx: t.Context()})
		if err != nil {
			t.Fatal(err)
		}
		next.release()
		if took := time.Since(began); took != sessionSetupTimeout {
			t.Errorf("the next stream waited %s behind silent streams, want %s", took, sessionSetupTimeout)
		}
		<-time.After(sessionSetupTimeout) // a timed-out slot is released only once
		synctest.Wait()
		if len(e.slots)+len(e.nodes) != 0 {
			t.Errorf("%d slots and queue entries leaked", len(e.slots)+len(e.nodes))
		}
	})
}

func TestRetryingNodeDoesNotStarveOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newSessionQueue()
		asks := 64 * maxSessionSetups()
		results := make(chan error, asks)
		for range asks {
			go func() {
				_, err := e.acquire("n1", silentStream{ctx: t.Context()})
				results <- err
			}()
		}
		synctest.Wait()
		began := time.Now()
		next, err := e.acquire("n2", silentStream{ctx: t.Context()})
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("another node waited %s", took)
		}
		next.release()
		released := 0
		for i := range asks {
			switch err := <-results; {
			case err == nil:
				released++
			case model.KindOf(err) != model.Conflict:
				t.Errorf("the superseded stream got %v", err)
			case i == asks-1 && time.Since(began) > sessionSetupTimeout:
				t.Errorf("the superseded stream returned after %s", time.Since(began))
			}
		}
		if released != 2 { // the first and the last stream
			t.Errorf("%d streams of one node were served, want the first and the last", released)
		}
		<-time.After(sessionSetupTimeout)
		synctest.Wait()
		if len(e.slots)+len(e.nodes) != 0 {
			t.Errorf("%d slots and queue entries leaked", len(e.slots)+len(e.nodes))
		}
	})
}
