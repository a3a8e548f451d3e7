package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// query holds the filters that every List request supports.
type query struct {
	names, namePrefixes, idPrefixes []string
}

// finder resolves a name, ID or prefix to an object of one kind.
type finder[T object] struct {
	kind string
	name func(T) string
	get  func(ctx context.Context, id string) (T, error)
	list func(ctx context.Context, q query) ([]T, error)
	// stacked is set if users know the objects by their names in a stack file.
	stacked bool
	// short, if set, resolves a kind-specific short name such as "web.3".
	short func(ctx context.Context, name string) (found T, ok bool, err error)
	// rejectOther, if set, returns an error for the name of something else, which must not be taken for a prefix.
	rejectOther func(ctx context.Context, name string) error
}

// find returns the object whose ID or name is arg, or the only one whose ID or
// name begins with it.
func (f finder[T]) find(ctx context.Context, arg string) (T, error) {
	var none T
	if arg == "" {
		return none, fmt.Errorf("the name of the %s is empty", f.kind)
	}
	found, err := f.get(ctx, arg)
	if err == nil || status.Code(err) != codes.NotFound {
		return found, err
	}
	if f.short != nil {
		if found, ok, err := f.short(ctx, arg); ok || err != nil {
			return found, err
		}
	}
	for _, q := range []query{
		{names: []string{arg}},
		{idPrefixes: []string{arg}},
		{namePrefixes: []string{arg}},
	} {
		matches, err := f.list(ctx, q)
		switch {
		case err != nil:
			return none, err
		case len(matches) == 1:
			return matches[0], nil
		case len(matches) > 1:
			return none, f.ambiguous(arg, matches)
		case q.names != nil && f.rejectOther != nil:
			if err := f.rejectOther(ctx, arg); err != nil {
				return none, err
			}
		}
	}
	if names := f.inStacks(ctx, arg); len(names) > 0 {
		return none, exitf(ExitNotFound, "%s %q not found: did you mean %s?", f.kind, arg, strings.Join(names, " or "))
	}
	return none, exitf(ExitNotFound, "%s %q not found; 'swarmctl %s ls' lists them", f.kind, arg, f.kind)
}

// inStacks returns the first few names that stacks have given to objects with the key name in their files.
func (f finder[T]) inStacks(ctx context.Context, name string) []string {
	if !f.stacked {
		return nil
	}
	all, _ := f.list(ctx, query{}) // only for the advice
	var names []string
	for _, o := range all {
		if strings.HasSuffix(f.name(o), "_"+name) {
			names = append(names, f.name(o))
		}
	}
	slices.Sort(names)
	return names[:min(len(names), 3)]
}

var errAmbiguous = errors.New("ambiguous")

func (f finder[T]) ambiguous(arg string, matches []T) error {
	const shown = 5
	slices.SortFunc(matches, func(x, y T) int { return strings.Compare(f.name(x), f.name(y)) })
	var names []string
	for _, m := range matches[:min(len(matches), shown)] {
		names = append(names, f.name(m)+" ("+m.GetId()+")")
	}
	if len(matches) > shown {
		names = append(names, "…")
	}
	return fmt.Errorf("%s %q is %w (%d matches found): %s; type more of the ID or name",
		f.kind, arg, errAmbiguous, len(matches), strings.Join(names, ", "))
}

// each calls do for every named object, continuing after errors. It returns the first error and
// prints the others.
func each[T object](ctx context.Context, a *app, f finder[T], args []string, do func(T) error) error {
	var first error
	for _, arg := range args {
		found, err := f.find(ctx, arg)
		if err == nil {
			err = do(found)
		}
		switch {
		case err == nil:
		case first == nil:
			first = err
		default:
			a.printError(err)
		}
	}
	return first
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
