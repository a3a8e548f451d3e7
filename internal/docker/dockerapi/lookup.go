package dockerapi

import (
	"context"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// selector holds the fields that the filters of all list requests share.
type selector struct {
	names, namePrefixes, idPrefixes []string
	labels                          map[string]string
}

// find resolves a reference in Docker's order: full ID, then name, then unique ID prefix.
func find[T any](ctx context.Context, kind, ref string, get func() (T, error), list func(context.Context, selector) ([]T, error)) (T, error) {
	found, err := get()
	if status.Code(err) != codes.NotFound {
		return found, err
	}
	for _, s := range []selector{{names: []string{ref}}, {idPrefixes: []string{ref}}} {
		switch matches, err := list(ctx, s); {
		case err != nil:
			return found, err
		case len(matches) == 1:
			return matches[0], nil
		case len(matches) > 1:
			return found, invalid("%s %s is ambiguous (%d matches found)", kind, ref, len(matches))
		}
	}
	return found, notFound(kind, ref)
}

func notFound(kind, ref string) error {
	return errorf(http.StatusNotFound, "%s %.300s not found", kind, ref)
}

// findIDs resolves references to IDs.
func findIDs[T interface{ GetId() string }](ctx context.Context, refs []string, find func(context.Context, string) (T, error)) ([]string, error) {
	var ids []string
	for _, ref := range refs {
		o, err := find(ctx, ref)
		if err != nil {
			return nil, err
		}
		ids = append(ids, o.GetId())
	}
	return ids, nil
}

// inspect returns a route that responds with the object named in the path.
func inspect[T, D any](find func(context.Context, string) (T, error), toDocker func(T) D) route {
	return func(w http.ResponseWriter, r *http.Request) error {
		o, err := find(r.Context(), r.PathValue("id"))
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, toDocker(o))
	}
}
