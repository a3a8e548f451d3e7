package raft_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/internal/sys/vfs"
)

func TestLargeProbesAreNotRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 1, shortLog)
		g.apply(numbered(1, 100)...)
		g.join(2)
		slow := g.disks[2].Inject(vfs.Rule{Op: vfs.OpSync, Delay: time.Second})
		<-time.After(500 * time.Millisecond) // fake time
		large := strings.Repeat("x", 100_000)
		g.apply(large)
		<-time.After(10 * time.Second) // fake time
		slow.Remove()
		g.settle("the follower catches up", nil)
		if !slices.Contains(g.running[2].contents(), large) {
			t.Error("the follower lacks the entry")
		}
		g.net.set(func() {
			if times := g.net.entryBytes / len(large); times != 1 {
				t.Errorf("the entry was sent %d times", times)
			}
		})
	})
}
