package lookup

import (
	"fmt"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Key names an object.
type Key struct {
	Kind store.Kind
	Name string
}

// Belongs reports whether an object with these annotations is part of a stack.
func Belongs(a *api.Annotations, stack string) bool { return a.GetLabels()[model.StackLabel] == stack }

// Error is an error that concerns one object.
type Error struct {
	Key
	Err error
}

func (e *Error) Error() string { return fmt.Sprintf("%s %.80s: %v", e.Kind, e.Name, e.Err) }

func (e *Error) Unwrap() error { return e.Err }

// ErrorOf attributes err, which may be nil, to an object.
func ErrorOf(kind store.Kind, name string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Key{kind, name}, err}
}

// IgnoreNotFound returns nil for the error of removing an object that is already gone.
func IgnoreNotFound(err error) error {
	if model.KindOf(err) == model.NotFound {
		return nil
	}
	return err
}
