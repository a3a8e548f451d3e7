package store

import "context"

// Review inspects the changes of a transaction before it is proposed to s, which may be a fork. It
// may write more. An error rolls the transaction back.
type Review func(s *Store, tx *Tx, changes []Change) error

type reviewKey struct{}

// WithReview returns a context under which every Update that changes something must pass review, and
// then the reviews that ctx already has.
func WithReview(ctx context.Context, review Review) context.Context {
	outer, _ := ctx.Value(reviewKey{}).([]Review)
	return context.WithValue(ctx, reviewKey{}, append([]Review{review}, outer...))
}

// reviewed returns f followed by the reviews of ctx.
func (s *Store) reviewed(ctx context.Context, f func(*Tx) error) func(*Tx) error {
	reviews, ok := ctx.Value(reviewKey{}).([]Review)
	if !ok {
		return f
	}
	return func(tx *Tx) error {
		if err := f(tx); err != nil || len(tx.writes) == 0 {
			return err
		}
		changes := tx.changes()
		for _, review := range reviews {
			if err := review(s, tx, changes); err != nil {
				return err
			}
		}
		return nil
	}
}
