package stack

import (
	"fmt"

	"skep/api"
	"skep/model"
	"skep/store"
)

// objectKey names an object.
type objectKey struct {
	kind store.Kind
	name string
}

// belongs reports whether an object with these annotations is part of a stack.
func belongs(a *api.Annotations, stack string) bool { return a.GetLabels()[model.StackLabel] == stack }

// objectError is an error that concerns one object.
type objectError struct {
	objectKey
	err error
}

func (e *objectError) Error() string { return fmt.Sprintf("%s %.80s: %v", e.kind, e.name, e.err) }

func (e *objectError) Unwrap() error { return e.err }

// errorOf attributes err, which may be nil, to an object.
func errorOf(kind store.Kind, name string, err error) error {
	if err == nil {
		return nil
	}
	return &objectError{objectKey{kind, name}, err}
}

// ignoreNotFound returns nil for the error of removing an object that is already gone.
func ignoreNotFound(err error) error {
	if model.KindOf(err) == model.NotFound {
		return nil
	}
	return err
}
