package allocator

import (
	"container/list"
	"fmt"
	"net/netip"
	"slices"

	"skep/api"
)

// blocker describes a failed allocation: the queue to wait in and the message for the user.
type blocker struct{ queue, reason string }

func blockedOn(queue, format string, args ...any) *blocker {
	return &blocker{queue, fmt.Sprintf(format, args...)}
}

// Wait queue names. If the head of a queue is still blocked, so is the rest of it.
const ingressQueue = "ingress network"

func networkQueue(target string) string                { return "network " + target }
func anyAddressQueue(network string) string            { return "address of " + network }
func addressQueue(network string, a netip.Addr) string { return a.String() + " of " + network }
func portQueue(p port) string                          { return fmt.Sprintf("port %d/%d", p.number, p.protocol) }
func anyPortQueue(p api.PortConfig_Protocol) string    { return fmt.Sprintf("any port/%d", p) }

// port is an ingress port.
type port struct {
	number   uint32
	protocol api.PortConfig_Protocol
}

// waiting holds a FIFO queue of blocked objects per resource. The zero value is empty.
type waiting struct {
	queues map[string]*list.List // of key
	at     map[key][]position
}

type position struct {
	queue   string
	element *list.Element
}

// put makes k wait for exactly the given blockers. It keeps its position in queues it is already in.
func (w *waiting) put(k key, blockers ...*blocker) {
	var positions []position
	for _, blocked := range blockers {
		if i := slices.IndexFunc(w.at[k], func(p position) bool { return p.queue == blocked.queue }); i >= 0 {
			positions = append(positions, w.at[k][i])
			continue
		}
		if w.at == nil {
			w.queues, w.at = map[string]*list.List{}, map[key][]position{}
		}
		if w.queues[blocked.queue] == nil {
			w.queues[blocked.queue] = list.New()
		}
		positions = append(positions, position{blocked.queue, w.queues[blocked.queue].PushBack(k)})
	}
	for _, p := range w.at[k] {
		if !slices.Contains(positions, p) {
			w.leave(p)
		}
	}
	if len(positions) > 0 {
		w.at[k] = positions
	} else {
		delete(w.at, k)
	}
}

func (w *waiting) leave(p position) {
	if w.queues[p.queue].Remove(p.element); w.queues[p.queue].Len() == 0 {
		delete(w.queues, p.queue)
	}
}

// drop removes k from all queues.
func (w *waiting) drop(k key) { w.put(k) }

func (w *waiting) has(queue string) bool { return w.queues[queue] != nil }

// first returns the head of a queue.
func (w *waiting) first(queue string) (key, bool) {
	if !w.has(queue) {
		return key{}, false
	}
	return w.queues[queue].Front().Value.(key), true
}
