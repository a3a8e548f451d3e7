package specflags

import (
	"fmt"
	"maps"
	"slices"

	"skep/cli/command"
	"skep/cli/output"
)

// listEditor edits a slice or map of a spec using flag values.
type listEditor interface {
	// keys identifies the entries. Keys are printed, so they omit values that may be sensitive.
	keys() []string
	// reset removes the entries that a flag with these values replaces.
	reset(values []string) error
	// add appends entries. With overwrite, each replaces the entries that have its key.
	add(values []string, overwrite bool) error
	// remove deletes the entries that value selects and reports whether there were any.
	remove(value string) bool
}

type sliceEditor[T any] struct {
	items *[]T
	parse func(string) ([]T, error)
	key   func(T) string
	// matches, if set, selects entries for removal by something other than their key.
	matches func(T, string) bool
	// owns, if set, restricts the editor to some of the entries.
	owns func(T) bool
	// unique makes add always overwrite.
	unique bool
}

func stringEditor(items *[]string) sliceEditor[string] {
	return sliceEditor[string]{
		items: items,
		parse: func(v string) ([]string, error) { return []string{v}, nil },
		key:   func(v string) string { return v },
	}
}

// single adapts a parser that yields one entry per value.
func single[T any](parse func(string) (T, error)) func(string) ([]T, error) {
	return func(v string) ([]T, error) { return command.ParseAll([]string{v}, parse) }
}

func (e sliceEditor[T]) owned(item T) bool { return e.owns == nil || e.owns(item) }

func (e sliceEditor[T]) hasKeyOf(item T) func(T) bool {
	key := e.key(item)
	return func(other T) bool { return e.key(other) == key }
}

func (e sliceEditor[T]) keys() []string {
	var keys []string
	for _, item := range *e.items {
		if e.owned(item) {
			keys = append(keys, e.key(item))
		}
	}
	return keys
}

func (e sliceEditor[T]) reset(values []string) error {
	*e.items = slices.DeleteFunc(*e.items, e.owned)
	if len(*e.items) == 0 {
		return nil
	}
	parsed, err := command.ParseAll(values, e.parse)
	for _, item := range slices.Concat(parsed...) {
		*e.items = slices.DeleteFunc(*e.items, e.hasKeyOf(item))
	}
	return err
}

func (e sliceEditor[T]) add(values []string, overwrite bool) error {
	parsed, err := command.ParseAll(values, e.parse)
	for _, item := range slices.Concat(parsed...) {
		at := len(*e.items)
		if overwrite || e.unique {
			// Keep the position: reordering a list would restart the tasks.
			if i := slices.IndexFunc(*e.items, e.hasKeyOf(item)); i >= 0 {
				at, *e.items = i, slices.DeleteFunc(*e.items, e.hasKeyOf(item))
			}
		}
		*e.items = slices.Insert(*e.items, at, item)
	}
	return err
}

func (e sliceEditor[T]) remove(value string) bool {
	before := len(*e.items)
	*e.items = slices.DeleteFunc(*e.items, func(item T) bool {
		return e.owned(item) && (e.key(item) == value || e.matches != nil && e.matches(item, value))
	})
	return len(*e.items) < before
}

// mapEditor edits a map using KEY[=VALUE] entries.
type mapEditor struct{ items *map[string]string }

func (e mapEditor) keys() []string { return output.SortedKeys(*e.items) }

func (e mapEditor) reset([]string) error {
	*e.items = nil
	return nil
}

func (e mapEditor) add(values []string, _ bool) error {
	added := command.PairsValue{}
	for _, v := range values {
		if added.Set(v) != nil {
			return fmt.Errorf("%q is not KEY=VALUE", v)
		}
	}
	command.EditLabels(e.items, added, nil)
	return nil
}

// remove accepts KEY, or KEY=VALUE for an entry that has this value.
func (e mapEditor) remove(selector string) bool {
	before := len(*e.items)
	maps.DeleteFunc(*e.items, func(key, value string) bool { return selector == key || selector == key+"="+value })
	return len(*e.items) < before
}
