package scheduler_test

import (
	"fmt"
	"strings"
	"testing"

	"skep/store/loop/looptest"
)

// BenchmarkVolumes schedules tasks that each need an exclusive volume, by name or from a group.
func BenchmarkVolumes(b *testing.B) {
	const nodes = 100
	for _, tasks := range []int{250, 500, 1000} {
		for _, grouped := range []bool{false, true} {
			b.Run(fmt.Sprintf("grouped=%t/nodes=%d/tasks=%d", grouped, nodes, tasks), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					b.StopTimer()
					c := looptest.New(loops()...)
					for i := range nodes {
						c.Draw(b, fmt.Sprintf("node n%d storage=x", i))
					}
					for i := range tasks {
						c.Draw(b, fmt.Sprintf("volume v%d group=g", i))
					}
					if grouped {
						c.Draw(b, fmt.Sprintf("service db replicas=%d volume=group:g", tasks))
					} else {
						for i := range tasks {
							c.Draw(b, fmt.Sprintf("service s%d volume=v%d", i, i))
						}
					}
					b.StartTimer()
					c.Settle(b)
					b.StopTimer()
					if left := strings.Count(c.Text(), "PENDING"); left > 0 {
						b.Fatalf("%d tasks wait", left)
					}
					b.StartTimer()
				}
			})
		}
	}
}
