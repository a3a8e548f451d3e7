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

// silentStream is a stream that takes what is sent.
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
		inside := make(chan *queuedStream, 3*maxSessionSetups)
		for i := range 3 * maxSessionSetups {
			go func() {
				if queuedStream, err := e.acquire(fmt.Sprint("n", i), silentStream{ctx: t.Context()}); err == nil {
					inside <- queuedStream
				}
			}()
		}
		synctest.Wait()
		if len(inside) != maxSessionSetups {
			t.Fatalf("%d are served at a time, want %d", len(inside), maxSessionSetups)
		}
		sent, failed := <-inside, <-inside
		if err := sent.SendMsg(nil); err != nil {
			t.Fatal(err)
		}
		sent.release() // when its stream ends, much later
		failed.release()
		synctest.Wait()
		if len(inside) != maxSessionSetups {
			t.Errorf("%d are served after two have been, want %d", len(inside), maxSessionSetups)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := e.acquire("gone", silentStream{ctx: gone}); err == nil {
			t.Error("who went away had a turn")
		}
		for range 3*maxSessionSetups - 2 {
			(<-inside).release()
		}
	})
}

func TestSilentStreamReleasesItsSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newSessionQueue()
		for i := range maxSessionSetups {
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
			t.Errorf("the next one waited %s behind those who say nothing, want %s", took, sessionSetupTimeout)
		}
		<-time.After(sessionSetupTimeout) // a turn that ends by itself ends once
		synctest.Wait()
		if len(e.slots)+len(e.nodes) != 0 {
			t.Errorf("%d turns and places are taken by nobody", len(e.slots)+len(e.nodes))
		}
	})
}

func TestRetryingNodeDoesNotStarveOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newSessionQueue()
		const asks = 64 * maxSessionSetups
		answers := make(chan error, asks)
		for range asks {
			go func() {
				_, err := e.acquire("n1", silentStream{ctx: t.Context()})
				answers <- err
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
			switch err := <-answers; {
			case err == nil:
				released++
			case model.KindOf(err) != model.Conflict:
				t.Errorf("a stream whose place another took got %v", err)
			case i == asks-1 && time.Since(began) > sessionSetupTimeout:
				t.Errorf("it was told after %s", time.Since(began))
			}
		}
		if released != 2 { // the first, and the last after it
			t.Errorf("%d streams of one node were served, want the first and the last", released)
		}
		<-time.After(sessionSetupTimeout)
		synctest.Wait()
		if len(e.slots)+len(e.nodes) != 0 {
			t.Errorf("%d turns and places are taken by nobody", len(e.slots)+len(e.nodes))
		}
	})
}
