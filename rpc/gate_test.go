package rpc

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/model"
)

func TestGateWaitsForRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		for range 2 {
			if err := g.enter(); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		time.AfterFunc(time.Second, g.leave)
		time.AfterFunc(3*time.Second, g.leave)
		time.AfterFunc(2*time.Second, func() {
			if err := g.enter(); model.KindOf(err) != model.Unavailable {
				t.Errorf("request after close: got %v", err)
			}
		})
		g.Close(t.Context())
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("closed after %s, want to wait for the last request", took)
		}
	})
}

func TestIdleGateClosesImmediately(t *testing.T) {
	t.Parallel()
	var g Gate
	g.Close(t.Context())
	if err := g.enter(); model.KindOf(err) != model.Unavailable {
		t.Errorf("request after close: got %v", err)
	}
}

func TestGateCloseHonorsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		if err := g.enter(); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		g.Close(ctx)
		if ctx.Err() == nil {
			t.Error("the gate closed with a request in flight")
		}
		g.leave()
	})
}

func TestGateStaggersStreamCancellation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const nodes = 100
		var g Gate
		var streams sync.WaitGroup
		var mu sync.Mutex
		ended := map[time.Duration]int{}
		began := time.Now()
		for i := range nodes {
			ctx, cut := context.WithCancelCause(t.Context())
			defer cut(nil)
			for range 2 {
				stream, err := g.addStream(fmt.Sprint("n", i), cut)
				if err != nil {
					t.Fatal(err)
				}
				streams.Go(func() {
					<-ctx.Done()
					if err := g.removeStream(stream, ctx.Err()); status.Code(err) != codes.Unavailable {
						t.Errorf("the caller got %v, want a retry on another manager", err)
					}
					mu.Lock()
					defer mu.Unlock()
					ended[time.Since(began)]++
				})
			}
		}
		g.Close(t.Context())
		if took := time.Since(began); took == 0 || took > maxSpread {
			t.Errorf("the gate was closed after %s, want it when the last stream has ended", took)
		}
		streams.Wait()
		if len(ended) < nodes/2 {
			t.Errorf("%d streams ended at %d distinct times", nodes, len(ended))
		}
		if _, err := g.addStream("late", nil); model.KindOf(err) != model.Unavailable {
			t.Errorf("request after close: got %v", err)
		}
	})
}

func TestShutdownErrorDependsOnCaller(t *testing.T) {
	t.Parallel()
	session := &method{service: api.Dispatcher_ServiceDesc.ServiceName}
	passed := metadata.NewIncomingContext(t.Context(), metadata.Pairs(metaRedirect, "m2:4242"))
	for _, c := range []struct {
		ctx     context.Context
		method  *method
		advised bool
	}{{t.Context(), session, false}, {passed, session, true}, {t.Context(), &method{service: "Control"}, true}} {
		err := statusOf(c.method.shutdownError(c.ctx, errStopping()))
		if _, advised := model.RetryAfter(err); advised != c.advised || status.Code(err) != codes.Unavailable {
			t.Errorf("%s: got %v, retryable: %t, want %t", c.method.service, err, advised, c.advised)
		}
	}
}
