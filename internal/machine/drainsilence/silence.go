package drainsilence

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop"
)

const defaultLength, maxLength = time.Hour, 365 * 24 * time.Hour

func records() collection.Collection[*skep.DrainSilence] {
	return collection.New(state.DrainSilenceKind, state.DrainSilenceOf, state.DrainSilenceResource)
}

func isDrained(n *api.Node) bool { return n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN }

// Covers reports whether n is drained and its silence has not ended. n may be nil.
func Covers(s *store.Snapshot, n *api.Node, now time.Time) bool {
	if !isDrained(n) {
		return false
	}
	record, exists := records().Get(s, state.DrainSilenceID(pair.ID(n)))
	return !exists || now.Before(record.Until.AsTime())
}

// Set makes the silence of a node that is being drained last for length from now, and returns its end.
func Set(tx *store.Tx, n *api.Node, length *durationpb.Duration) (*timestamppb.Timestamp, error) {
	d := length.AsDuration()
	if length.CheckValid() != nil || d < 0 || d > maxLength {
		return nil, model.Errorf(model.Invalid, "silence is %v: must be a duration from 0s to %.0fh", d, maxLength.Hours())
	}
	until := timestamppb.New(tx.Now().Add(d))
	return until, records().Put(tx, &skep.DrainSilence{NodeId: pair.ID(n), Until: until})
}

// Loop returns the loop, keyed by node ID, that keeps one record for each drained machine.
func Loop() loop.Loop[string] {
	needsRecord := func(n *api.Node) bool { return isDrained(n) && pair.Listed(n) }
	return loop.Loop[string]{
		Name: "drain silences",
		Keys: func(c store.Change, dirty func(string)) {
			old, _ := c.Old.(*api.Node)
			switch n, _ := c.New.(*api.Node); {
			case needsRecord(old) == needsRecord(n):
			case n != nil:
				dirty(n.GetId())
			default:
				dirty(old.GetId())
			}
		},
		All: func(s *store.Snapshot, dirty func(string)) {
			for n := range s.Nodes.All() {
				if needsRecord(n) {
					dirty(n.GetId())
				}
			}
			for _, record := range records().All(s) {
				dirty(record.NodeId)
			}
		},
		Plan: func(env *loop.Env, s *store.Snapshot, ids []string, out *loop.Plan[string]) {
			for _, id := range ids {
				n, _ := s.Nodes.Get(id)
				switch record, exists := s.Resources.Get(state.DrainSilenceID(id)); {
				case exists == needsRecord(n):
				case out.Full():
					out.Again(id)
				case exists:
					out.Delete(record)
				default:
					until := timestamppb.New(env.Now.Add(defaultLength))
					_ = records().Plan(s, out, &skep.DrainSilence{NodeId: id, Until: until}) // a stored ID can be encoded
				}
			}
		},
	}
}
