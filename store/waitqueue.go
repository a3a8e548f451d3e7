package store

// waitQueue is a FIFO of writers waiting for in-flight capacity. Each admitted writer
// wakes the next one if capacity remains.
type waitQueue struct {
	waiting []chan struct{}
}

func (g *waitQueue) join() chan struct{} {
	c := make(chan struct{})
	g.waiting = append(g.waiting, c)
	return c
}

func (g *waitQueue) wakeNext() {
	if len(g.waiting) > 0 {
		close(g.waiting[0])
		g.waiting = g.waiting[1:]
	}
}

// leave removes c from the queue. It returns false if c was already woken.
func (g *waitQueue) leave(c chan struct{}) bool {
	for i, w := range g.waiting {
		if w == c {
			g.waiting = append(g.waiting[:i:i], g.waiting[i+1:]...)
			return true
		}
	}
	return false
}
