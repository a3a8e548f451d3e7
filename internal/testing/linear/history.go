package linear

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
)

// Kind is the type of an operation.
type Kind int

// The operations on an object.
const (
	Create Kind = iota + 1
	Update      // takes effect only if the object has the version Expected
	Read
)

func (k Kind) String() string { return [...]string{"?", "create", "update", "read"}[k] }

type outcome int

const (
	unknown outcome = iota
	done
	refused // already exists, version conflict or not found
	never   // definitely not applied
)

func (o outcome) String() string {
	return [...]string{"unknown", "done", "refused", "not applied"}[o]
}

// Op is an operation of a client on the object Key.
type Op struct {
	Client   int
	Key      string
	Kind     Kind
	Expected uint64
	Value    string

	outcome     outcome
	version     uint64
	read        string
	call, ended int64
}

func (o Op) String() string {
	s := fmt.Sprintf("%d–%d client %d: %s %s", o.call, o.ended, o.Client, o.Kind, o.Key)
	if o.Kind == Update {
		s += fmt.Sprintf(" of version %d", o.Expected)
	}
	if o.Kind != Read {
		s += fmt.Sprintf(" to %q", o.Value)
	}
	s += ": " + o.outcome.String()
	if o.outcome == done {
		s += fmt.Sprintf(", version %d", o.version)
		if o.Kind == Read {
			s += fmt.Sprintf(" is %q", o.read)
		}
	}
	return s
}

// History is an ordered record of client operations. The zero value is ready to use and safe for
// concurrent use.
type History struct {
	mu     sync.Mutex
	clock  int64
	ops    []*Op
	writes int // acknowledged writes
}

// Pending is an operation in progress.
type Pending struct {
	history *History
	op      *Op
}

// Begin records that a request is about to be sent.
func (h *History) Begin(op Op) Pending {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	op.call = h.clock
	op.outcome, op.ended = unknown, 0
	h.ops = append(h.ops, &op)
	return Pending{h, &op}
}

// Done records success and the resulting version. For a read, value is the value returned.
func (p Pending) Done(version uint64, value string) { p.end(done, version, value) }

// Refused records a rejection due to the object's state: already exists, not found or version
// conflict.
func (p Pending) Refused() { p.end(refused, 0, "") }

// Never records that the operation was not applied and never will be.
func (p Pending) Never() { p.end(never, 0, "") }

func (p Pending) end(o outcome, version uint64, read string) {
	p.history.mu.Lock()
	defer p.history.mu.Unlock()
	p.history.clock++
	p.op.ended, p.op.outcome = p.history.clock, o
	p.op.version, p.op.read = version, read
	if o == done && p.op.Kind != Read {
		p.history.writes++
	}
}

// Len returns the number of operations started.
func (h *History) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.ops)
}

// Writes counts the creates and updates that were acknowledged.
func (h *History) Writes() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.writes
}

// all returns the operations that constrain the history, in start order.
func (h *History) all() []Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []Op
	for _, op := range h.ops {
		if op.outcome == never || op.Kind == Read && op.outcome == unknown {
			continue
		}
		out = append(out, *op)
	}
	return out
}

// denied returns the creates that were reported as not applied.
func (h *History) denied() (out []Op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, op := range h.ops {
		if op.Kind == Create && (op.outcome == never || op.outcome == refused) {
			out = append(out, *op)
		}
	}
	return out
}

// Keys returns the sorted keys with at least one successful operation.
func (h *History) Keys() []string {
	var keys []string
	for _, op := range h.all() {
		if op.outcome == done {
			keys = append(keys, op.Key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Object is the final state of an object.
type Object struct {
	Value   string
	Version uint64
}

// Present checks that no acknowledged write is lost: each object must match its latest acknowledged
// write or a later write with an unknown outcome. An object must not exist if all its creates were
// reported as not applied.
func (h *History) Present(objects map[string]Object) error {
	newest := make(map[string]Op)
	maybe := make(map[string]bool)
	for _, op := range h.all() {
		switch {
		case op.Kind == Read:
		case op.outcome == unknown:
			maybe[op.Key+"\x00"+op.Value] = true
		case op.outcome == done && op.version > newest[op.Key].version:
			newest[op.Key] = op
		}
	}
	for _, op := range h.denied() {
		if current, exists := objects[op.Key]; exists && newest[op.Key].outcome != done && !maybe[op.Key+"\x00"+current.Value] {
			return fmt.Errorf("%s unexpectedly exists with value %q; %s", op.Key, current.Value, op)
		}
	}
	var lost []string
	for key, op := range newest {
		current, exists := objects[key]
		switch {
		case !exists:
			lost = append(lost, fmt.Sprintf("%s is missing; %s", key, op))
		case current.Version < op.version, current.Version == op.version && current.Value != op.Value:
			lost = append(lost, fmt.Sprintf("%s is %q at version %d; %s", key, current.Value, current.Version, op))
		case current.Version > op.version && !maybe[key+"\x00"+current.Value]:
			lost = append(lost, fmt.Sprintf("%s is %q at version %d, which no client wrote; %s", key, current.Value, current.Version, op))
		}
	}
	if len(lost) == 0 {
		return nil
	}
	slices.SortFunc(lost, cmp.Compare[string])
	return fmt.Errorf("%d acknowledged writes are lost: %s", len(lost), lost[:min(len(lost), 5)])
}
