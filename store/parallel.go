package store

import (
	"iter"
	"runtime"
	"sync"
)

// parallelMap yields do(item) for each item, in order, computing about GOMAXPROCS
// results ahead. It reads items on a separate goroutine and waits for all of its
// goroutines before returning.
func parallelMap[A, B any](items iter.Seq[A], do func(A) B) iter.Seq[B] {
	return func(yield func(B) bool) {
		results := make(chan chan B, runtime.GOMAXPROCS(0))
		stop := make(chan struct{})
		var group sync.WaitGroup
		defer group.Wait()
		defer close(stop)
		group.Go(func() {
			defer close(results)
			for item := range items {
				result := make(chan B, 1)
				select {
				case results <- result:
				case <-stop:
					return
				}
				group.Go(func() { result <- do(item) })
			}
		})
		for result := range results {
			if !yield(<-result) {
				return
			}
		}
	}
}
