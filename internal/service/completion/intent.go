package completion

import "context"

// Intent says what an update of a job does to its runs.
type Intent int

const (
	// Rerun begins a new run. It is the intent of every client of the control API.
	Rerun Intent = iota
	// Deploy reuses the last successful run if that had the new spec, and otherwise begins a new run.
	Deploy
	// Rollback begins no run. It abandons the current one if the last successful run had the new spec.
	Rollback
)

type intentKey struct{}

// WithIntent returns the context for a call of UpdateService. Its request is Docker's, and cannot get another field.
func WithIntent(ctx context.Context, intent Intent) context.Context {
	return context.WithValue(ctx, intentKey{}, intent)
}

// IntentOf returns the intent that [WithIntent] has set, or [Rerun].
func IntentOf(ctx context.Context) Intent {
	intent, _ := ctx.Value(intentKey{}).(Intent)
	return intent
}
