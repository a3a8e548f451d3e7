package linear_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"skep/internal/testing/linear"
)

const limit = time.Minute

// object is the reference register.
type object struct {
	exists  bool
	value   string
	version uint64
}

func TestLinearizableHistory(t *testing.T) {
	t.Parallel()
	var h linear.History
	create := h.Begin(linear.Op{Client: 1, Key: "a", Kind: linear.Create, Value: "one"})
	create.Done(10, "")
	slow := h.Begin(linear.Op{Client: 1, Key: "a", Kind: linear.Update, Expected: 10, Value: "two"})
	read := h.Begin(linear.Op{Client: 2, Key: "a", Kind: linear.Read})
	read.Done(12, "two") // before the writer gets its response
	slow.Done(12, "")
	h.Begin(linear.Op{Client: 2, Key: "a", Kind: linear.Update, Expected: 10, Value: "three"}).Refused()
	if err := h.Linearizable(limit); err != nil {
		t.Error(err)
	}
	if err := h.Present(map[string]linear.Object{"a": {Value: "two", Version: 12}}); err != nil {
		t.Error(err)
	}
	if h.Writes() != 2 || h.Len() != 4 {
		t.Errorf("got %d writes in %d operations", h.Writes(), h.Len())
	}
}

func TestAnomaliesAreDetected(t *testing.T) {
	t.Parallel()
	for name, bad := range map[string]func(*linear.History){
		"a stale read": func(h *linear.History) {
			h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "two"}).Done(12, "")
			h.Begin(linear.Op{Key: "a", Kind: linear.Read}).Done(10, "one")
		},
		"two writers that both win": func(h *linear.History) {
			h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "two"}).Done(12, "")
			h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "three"}).Done(13, "")
		},
		"a version that goes back": func(h *linear.History) {
			h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "two"}).Done(9, "")
		},
		"a value that nobody wrote": func(h *linear.History) {
			h.Begin(linear.Op{Key: "a", Kind: linear.Read}).Done(11, "who?")
		},
		"an update refused for no reason": func(h *linear.History) {
			h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "two"}).Refused()
		},
		"an object that vanished": func(h *linear.History) {
			h.Begin(linear.Op{Key: "a", Kind: linear.Read}).Refused()
		},
		"an effect of what never happened": func(h *linear.History) {
			h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "two"}).Never()
			h.Begin(linear.Op{Key: "a", Kind: linear.Read}).Done(12, "two")
		},
		"an effect that comes and goes": func(h *linear.History) {
			h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "two"})
			h.Begin(linear.Op{Key: "a", Kind: linear.Read}).Done(12, "two")
			h.Begin(linear.Op{Key: "a", Kind: linear.Read}).Done(10, "one")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var h linear.History
			h.Begin(linear.Op{Key: "a", Kind: linear.Create, Value: "one"}).Done(10, "")
			bad(&h)
			if err := h.Linearizable(limit); err == nil {
				t.Error("anomaly was not detected")
			}
		})
	}
}

func TestUnknownOutcomeMayOrMayNotApply(t *testing.T) {
	t.Parallel()
	for name, later := range map[string]linear.Object{
		"it happened": {Value: "two", Version: 12}, "it did not": {Value: "one", Version: 10},
	} {
		var h linear.History
		h.Begin(linear.Op{Key: "a", Kind: linear.Create, Value: "one"}).Done(10, "")
		h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "two"})
		h.Begin(linear.Op{Key: "a", Kind: linear.Read}).Done(10, "one") // the update may still apply later
		h.Begin(linear.Op{Key: "a", Kind: linear.Read}).Done(later.Version, later.Value)
		if err := h.Linearizable(limit); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := h.Present(map[string]linear.Object{"a": later}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLostWriteIsDetected(t *testing.T) {
	t.Parallel()
	for name, current := range map[string]map[string]linear.Object{
		"gone":          {},
		"older":         {"a": {Value: "one", Version: 10}},
		"of nobody":     {"a": {Value: "who?", Version: 13}},
		"another value": {"a": {Value: "one", Version: 12}},
	} {
		var h linear.History
		h.Begin(linear.Op{Key: "a", Kind: linear.Create, Value: "one"}).Done(10, "")
		h.Begin(linear.Op{Key: "a", Kind: linear.Update, Expected: 10, Value: "two"}).Done(12, "")
		if err := h.Present(current); err == nil {
			t.Errorf("%s: lost write was not detected", name)
		}
	}
}

func TestRejectedButAppliedCreateIsDetected(t *testing.T) {
	t.Parallel()
	var h linear.History
	create, current := linear.Op{Key: "a", Kind: linear.Create, Value: "one"}, map[string]linear.Object{"a": {Value: "one", Version: 10}}
	h.Begin(create).Never()
	if h.Present(current) == nil {
		t.Error("applied create was not detected")
	}
	h.Begin(create)
	if err := h.Present(current); err != nil {
		t.Errorf("after a retry with an unknown outcome: %v", err)
	}
}

func TestRandomLinearizableHistories(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		var h linear.History
		var current object
		var version uint64
		// Each client has one pending operation, which takes effect between its start and end.
		effects := make([]func(), 4)
		ends := make([]func(), 4)
		for i := range 200 {
			c := r.IntN(len(effects))
			if ends[c] != nil {
				if effects[c] != nil {
					effects[c]()
				}
				ends[c]()
				effects[c], ends[c] = nil, nil
				continue
			}
			value := string(rune('a'+i%26)) + string(rune('a'+i/26))
			op := linear.Op{Client: c, Key: "k", Kind: linear.Kind(1 + r.IntN(3)), Value: value, Expected: current.version}
			p := h.Begin(op)
			lost := r.IntN(10) == 0
			ends[c] = func() {}
			effects[c] = func() {
				ok := op.Kind == linear.Create && !current.exists || op.Kind == linear.Update && current.exists && current.version == op.Expected || op.Kind == linear.Read && current.exists
				if ok && op.Kind != linear.Read {
					version += 1 + r.Uint64N(3)
					current = object{exists: true, value: op.Value, version: version}
				}
				seen := current
				switch {
				case lost:
				case ok:
					ends[c] = func() { p.Done(seen.version, seen.value) }
				default:
					ends[c] = p.Refused
				}
			}
			if r.IntN(2) == 0 {
				effects[c]()
				effects[c] = nil
			}
		}
		if err := h.Linearizable(limit); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}
