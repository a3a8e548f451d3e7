package dockerapi

import (
	"net/http"
	"path"
	"strings"
)

const noEngine = "this node has no Docker Engine; start swarmd with --engine to use containers, images, and local networks and volumes"

// serveWithoutEngine answers an engine route on a node that has none. Lists are empty, objects are
// not found, and nothing can be created.
func serveWithoutEngine(w http.ResponseWriter, r *http.Request) error {
	switch r.Method + " " + r.URL.Path {
	case "GET /containers/json", "GET /images/json", "GET /plugins":
		return writeJSON(w, http.StatusOK, []struct{}{})
	case "GET /system/df", "POST /containers/prune", "POST /images/prune", "POST /volumes/prune", "POST /build/prune":
		return writeJSON(w, http.StatusOK, struct{}{})
	case "POST /containers/create", "POST /images/create", "POST /images/load", "GET /images/search", "GET /images/get",
		"POST /networks/create", "POST /volumes/create", "POST /plugins/create", "POST /plugins/pull", "GET /plugins/privileges",
		"POST /auth", "POST /build", "POST /commit", "POST /session", "POST /grpc":
		return errorf(http.StatusNotImplemented, noEngine)
	}
	kind, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	name, _, _ := strings.Cut(rest, "/")
	switch kind {
	case "containers":
		return errorf(http.StatusNotFound, "No such container: %s", name)
	case "exec":
		return errorf(http.StatusNotFound, "No such exec instance: %s", name)
	case "volumes":
		return errorf(http.StatusNotFound, "get %s: no such volume", name)
	case "images", "plugins": // names may contain slashes
		if r.Method != http.MethodDelete {
			rest = path.Dir(rest)
		}
		return errorf(http.StatusNotFound, "No such %s: %s", strings.TrimSuffix(kind, "s"), rest)
	case "networks":
		return errorf(http.StatusNotFound, noEngine)
	}
	return errorf(http.StatusNotFound, "page not found")
}
