package seal

import (
	"errors"
	"fmt"
)

// DamageError reports a file that is corrupt, missing or otherwise unreadable.
type DamageError struct {
	// What is the kind of file, such as "raft log".
	What string
	// File and Offset locate the damage.
	File   string
	Offset int64
	// Err is the cause.
	Err error
	// Advice is the remedy to show to the operator.
	Advice string
}

// Error implements error.
func (e *DamageError) Error() string {
	return fmt.Sprintf("%s %s at offset %d: %v; %s", e.What, e.File, e.Offset, e.Err, e.Advice)
}

// Unwrap returns the cause.
func (e *DamageError) Unwrap() error { return e.Err }

// Values of DamageError.Advice.
const (
	AdviceRestore = "restore the state directory from a backup or, if other managers have the data, remove this manager from the swarm and let it join again"
	AdviceKey     = "restore swarm-node.key and the raft directory from the same backup"
	AdviceNewer   = "run the release that wrote it, or a newer one"
	AdviceForeign = "give swarmd a state directory of its own, or move this file away"
)

// Damage returns a *DamageError with the advice that matches err.
func (k Kind) Damage(file string, offset int64, err error) error {
	advice := AdviceRestore
	switch {
	case errors.Is(err, ErrKey):
		advice = AdviceKey
	case errors.Is(err, ErrNewer):
		advice = AdviceNewer
	case errors.Is(err, ErrForeign):
		advice = AdviceForeign
	}
	return &DamageError{What: k.Name, File: file, Offset: offset, Err: err, Advice: advice}
}
