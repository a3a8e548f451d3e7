package linear

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// register is an object in the model.
type register struct {
	exists bool
	value  string
	// version is 0 when it is only known to be above floor.
	version, floor uint64
}

// mayHave reports whether the register could be at version.
func (r register) mayHave(version uint64) bool {
	return r.exists && (r.version == version || r.version == 0 && version > r.floor)
}

// newest returns a lower bound for the next version.
func (r register) newest() uint64 { return max(r.version, r.floor) }

// step returns the possible states after op. An empty result means that op's outcome is impossible.
func step(r register, op Op) []register {
	var after []register
	switch op.Kind {
	case Create:
		// Objects are never deleted, so only the first create succeeds.
		if !r.exists && (op.outcome == unknown || op.outcome == done) {
			after = append(after, register{exists: true, value: op.Value, version: op.version})
		}
		if r.exists && op.outcome == refused || op.outcome == unknown {
			after = append(after, r)
		}
	case Update:
		fits := r.mayHave(op.Expected)
		switch op.outcome {
		case done:
			if fits && op.version > max(r.newest(), op.Expected) {
				after = append(after, register{exists: true, value: op.Value, version: op.version})
			}
		case unknown:
			if fits {
				after = append(after, register{exists: true, value: op.Value, floor: max(r.newest(), op.Expected)})
			}
			after = append(after, r)
		case refused:
			if r.version != op.Expected || !r.exists {
				after = append(after, r)
			}
		case never:
		}
	case Read:
		if op.outcome == refused && !r.exists {
			after = append(after, r)
		}
		if op.outcome == done && r.mayHave(op.version) && r.value == op.read {
			after = append(after, register{exists: true, value: r.value, version: op.version})
		}
	}
	return after
}

func registers() porcupine.Model {
	return (&porcupine.NondeterministicModel{
		Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
			var keys []string
			byKey := make(map[string][]porcupine.Operation)
			for _, o := range history {
				key := o.Input.(Op).Key
				if byKey[key] == nil {
					keys = append(keys, key)
				}
				byKey[key] = append(byKey[key], o)
			}
			var out [][]porcupine.Operation
			for _, key := range keys {
				out = append(out, byKey[key])
			}
			return out
		},
		Init: func() []any { return []any{register{}} },
		Step: func(state, input, _ any) []any {
			var out []any
			for _, r := range step(state.(register), input.(Op)) {
				out = append(out, r)
			}
			return out
		},
		Equal: func(a, b any) bool { return a.(register) == b.(register) },
	}).ToModel()
}

// Linearizable checks that each operation appears to take effect atomically between its start and end.
// It returns an error if checking a key takes longer than limit.
func (h *History) Linearizable(limit time.Duration) error {
	ops := h.all()
	seen := observed(ops)
	byKey := make(map[string][]porcupine.Operation)
	for _, op := range ops {
		ended := op.ended
		if op.outcome == unknown {
			if ended = seen.superseded(op); ended < op.call {
				continue
			}
		}
		byKey[op.Key] = append(byKey[op.Key], porcupine.Operation{ClientId: op.Client, Input: op, Call: op.call, Output: op.outcome, Return: ended})
	}
	m := registers()
	for key, history := range byKey {
		switch porcupine.CheckOperationsTimeout(m, history, limit) {
		case porcupine.Illegal:
			return fmt.Errorf("history of %s is not linearizable:\n%s", key, formatOps(ops, key))
		case porcupine.Unknown:
			return fmt.Errorf("checking %d operations on %s timed out after %v", len(history), key, limit)
		case porcupine.Ok:
		}
	}
	return nil
}

// observations holds the successful operations for each key, in completion order.
type observations map[string][]Op

func observed(ops []Op) observations {
	seen := make(observations)
	for _, op := range ops {
		if op.outcome == done {
			seen[op.Key] = append(seen[op.Key], op)
		}
	}
	for _, keyOps := range seen {
		slices.SortFunc(keyOps, func(a, b Op) int { return cmp.Compare(a.ended, b.ended) })
	}
	return seen
}

// superseded returns the latest time at which an operation with an unknown outcome could have taken
// effect: when a client first saw a version newer than the expected one. If it had no effect, any
// earlier time is equivalent. Without this bound it would be concurrent with all later operations,
// making the check intractable.
func (s observations) superseded(op Op) int64 {
	for _, other := range s[op.Key] {
		if other.version > op.Expected {
			return other.ended
		}
	}
	return math.MaxInt64
}

func formatOps(ops []Op, key string) string {
	var lines []string
	for _, op := range ops {
		if op.Key == key {
			lines = append(lines, op.String())
		}
	}
	return strings.Join(lines, "\n")
}
