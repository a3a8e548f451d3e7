package transport_test

import (
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

func TestOnlyALearnersBacklogIsSpreadOutAndNotForEver(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		learner         bool
		messages, bytes int
		want            time.Duration
	}{
		"a voter that lacks 8 MiB":     {false, 32, 256 << 10, 0},
		"a learner that keeps up":      {true, 32, 1 << 10, 0},
		"a learner that lacks 8 MiB":   {true, 32, 256 << 10, 250 * time.Millisecond},
		"a log that outgrows the rate": {true, 320, 256 << 10, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				_, a, b := pair(t)
				if c.learner {
					a.learner.Store(b.id)
				}
				entries := []*raftpb.Entry{{Data: make([]byte, c.bytes)}}
				began := time.Now()
				for i := range c.messages {
					m := a.message(raftpb.MsgApp, b, uint64(i))
					m.Entries = entries
					a.tr.Send([]*raftpb.Message{m})
					for synctest.Wait(); len(b.messages()) <= i; synctest.Wait() {
						if time.Since(began) > time.Minute {
							t.Fatalf("message %d does not come", i)
						}
						time.Sleep(time.Millisecond)
					}
				}
				if got := time.Since(began); (got - c.want).Abs() > c.want/20 {
					t.Errorf("all came after %v, want about %v", got, c.want)
				}
			})
		})
	}
}
