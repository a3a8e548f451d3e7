package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/cli/output"
)

// Query holds the filters that every List request supports.
type Query struct {
	Names, NamePrefixes, IDPrefixes []string
}

// Finder resolves a name, ID or prefix to an object of one kind.
type Finder[T output.Object] struct {
	Kind string
	Name func(T) string
	Get  func(ctx context.Context, id string) (T, error)
	List func(ctx context.Context, q Query) ([]T, error)
	// stacked is set if users know the objects by their names in a stack file.
	stacked bool
	// Short, if set, resolves a kind-specific short name such as "web.3".
	Short func(ctx context.Context, name string) (found T, ok bool, err error)
	// RejectOther, if set, returns an error for the name of something else, which must not be taken for a prefix.
	RejectOther func(ctx context.Context, name string) error
}

// Find returns the object whose ID or name is arg, or the only one whose ID or
// name begins with it.
func (f Finder[T]) Find(ctx context.Context, arg string) (T, error) {
	var none T
	if arg == "" {
		return none, fmt.Errorf("the name of the %s is empty", f.Kind)
	}
	found, err := f.Get(ctx, arg)
	if err == nil || status.Code(err) != codes.NotFound {
		return found, err
	}
	if f.Short != nil {
		if found, ok, err := f.Short(ctx, arg); ok || err != nil {
			return found, err
		}
	}
	for _, q := range []Query{
		{Names: []string{arg}},
		{IDPrefixes: []string{arg}},
		{NamePrefixes: []string{arg}},
	} {
		matches, err := f.List(ctx, q)
		switch {
		case err != nil:
			return none, err
		case len(matches) == 1:
			return matches[0], nil
		case len(matches) > 1:
			return none, f.ambiguous(arg, matches)
		case q.Names != nil && f.RejectOther != nil:
			if err := f.RejectOther(ctx, arg); err != nil {
				return none, err
			}
		}
	}
	if names := f.inStacks(ctx, arg); len(names) > 0 {
		return none, Exitf(ExitNotFound, "%s %q not found: did you mean %s?", f.Kind, arg, strings.Join(names, " or "))
	}
	return none, Exitf(ExitNotFound, "%s %q not found; 'swarmctl %s ls' lists them", f.Kind, arg, f.Kind)
}

// inStacks returns the first few names that stacks have given to objects with the key name in their files.
func (f Finder[T]) inStacks(ctx context.Context, name string) []string {
	if !f.stacked {
		return nil
	}
	all, _ := f.List(ctx, Query{}) // only for the advice
	var names []string
	for _, o := range all {
		if strings.HasSuffix(f.Name(o), "_"+name) {
			names = append(names, f.Name(o))
		}
	}
	slices.Sort(names)
	return names[:min(len(names), 3)]
}

// ErrAmbiguous is wrapped in the error for a name or prefix that matches several objects.
var ErrAmbiguous = errors.New("ambiguous")

func (f Finder[T]) ambiguous(arg string, matches []T) error {
	const shown = 5
	slices.SortFunc(matches, func(x, y T) int { return strings.Compare(f.Name(x), f.Name(y)) })
	var names []string
	for _, m := range matches[:min(len(matches), shown)] {
		names = append(names, f.Name(m)+" ("+m.GetId()+")")
	}
	if len(matches) > shown {
		names = append(names, "…")
	}
	return fmt.Errorf("%s %q is %w (%d matches found): %s; type more of the ID or name",
		f.Kind, arg, ErrAmbiguous, len(matches), strings.Join(names, ", "))
}

// AllNames returns the names of all objects, for completion. It returns none if the request fails.
func (f Finder[T]) AllNames(ctx context.Context) (names []string) {
	items, _ := f.List(ctx, Query{})
	for _, item := range items {
		names = append(names, f.Name(item))
	}
	return names
}

// ForEach calls do for every named object, continuing after errors. It returns the first error and
// prints the others.
func ForEach[T output.Object](ctx context.Context, a *App, f Finder[T], args []string, do func(T) error) error {
	var first error
	for _, arg := range args {
		found, err := f.Find(ctx, arg)
		if err == nil {
			err = do(found)
		}
		switch {
		case err == nil:
		case first == nil:
			first = err
		default:
			a.PrintError(err)
		}
	}
	return first
}
