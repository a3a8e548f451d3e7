package logins

import (
	"slices"
	"strings"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const maxScope = 255

// ParseScope validates HOST[:PORT][/PREFIX] and returns it in the form of a normalized image name.
func ParseScope(text string) (string, error) {
	scope := strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(text), "https://"), "/")
	host, _, _ := strings.Cut(scope, "/")
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		prefix := strings.TrimPrefix(scope, host)
		if prefix == "/v1" { // Docker's name for the whole of Docker Hub
			prefix = ""
		}
		host, scope = registry.Hub, registry.Hub+prefix
	}
	name, err := reference.ParseNormalizedNamed(scope + "/a/b")
	if err != nil || reference.Domain(name) != host || len(scope) > maxScope {
		return "", model.Errorf(model.Invalid,
			"invalid registry %.80q: use HOST[:PORT][/PREFIX], such as registry.example.com or docker.io/team", text)
	}
	return scope, nil
}

func hostOf(scope string) string {
	host, _, _ := strings.Cut(scope, "/")
	return host
}

// registryOf returns the host of an image's registry, or "" if the reference is invalid.
func registryOf(image string) string { return hostOf(state.RepositoryOf(image)) }

// ScopeFor returns the scope of the stored login that a pull of image may use, and false if there is none.
func ScopeFor(s *store.Snapshot, image string) (string, bool) {
	stored := storedFor(s, image)
	return stored.GetLogin().GetScope(), stored != nil
}

// storedFor returns the stored login with the longest scope that covers image, or nil.
func storedFor(s *store.Snapshot, image string) *skep.StoredRegistryLogin {
	if _, inUse := s.Extensions.Get(state.RegistryLoginKind); !inUse {
		return nil
	}
	for scope := state.RepositoryOf(image); scope != ""; scope = scope[:max(strings.LastIndex(scope, "/"), 0)] {
		if stored, ok := collection.RegistryLogins().Get(s, state.RegistryLoginID(scope)); ok {
			return stored
		}
	}
	return nil
}

// allStored returns the stored logins, ordered by scope.
func allStored(s *store.Snapshot) []*skep.StoredRegistryLogin {
	return collection.RegistryLogins().SortedBy(s, func(l *skep.StoredRegistryLogin) string { return l.GetLogin().GetScope() })
}

// Supersede records that a service's own login is newer than the stored logins of its registry, if spec
// brings a new one. Call it in the transaction that writes spec. old is nil for a new service.
func Supersede(tx *store.Tx, serviceID string, old, spec *api.ServiceSpec) error {
	c := spec.GetTask().GetContainer()
	login, given := registry.ParseLogin(c.GetPullOptions().GetRegistryAuth())
	if !given {
		return nil
	}
	host := registryOf(c.GetImage())
	if before, _ := registry.ParseLogin(ownLogin(c.GetImage(), old.GetTask())); before == login {
		return nil
	}
	for _, stored := range allStored(tx.Snapshot) {
		if hostOf(stored.GetLogin().GetScope()) != host || slices.Contains(stored.SupersededFor, serviceID) {
			continue
		}
		existing := slices.DeleteFunc(stored.SupersededFor, func(id string) bool {
			_, ok := tx.Services.Get(id)
			return !ok
		})
		stored.SupersededFor = append(existing, serviceID)
		if err := collection.RegistryLogins().Put(tx, stored); err != nil {
			return err
		}
	}
	return nil
}

// ownLogin returns the encoded login of the first spec that has pull options for the registry of image.
func ownLogin(image string, specs ...*api.TaskSpec) string {
	for _, spec := range specs {
		if c := spec.GetContainer(); c.GetPullOptions() != nil && sameRegistry(c.GetImage(), image) {
			return c.GetPullOptions().GetRegistryAuth()
		}
	}
	return ""
}

// sameRegistry runs for every task that is sent to a node, so it avoids parsing equal images.
func sameRegistry(a, b string) bool {
	return a == b || registryOf(a) == registryOf(b)
}

// choose returns the service's newest own login for the image of a task spec, which may be empty, and
// the stored login that takes precedence over it, which may be nil.
func choose(s *store.Snapshot, serviceID string, spec *api.TaskSpec) (own string, stored *skep.StoredRegistryLogin) {
	image := spec.GetContainer().GetImage()
	service, _ := s.Services.Get(serviceID)
	own = ownLogin(image, service.GetSpec().GetTask(), service.GetPreviousSpec().GetTask(), spec)
	stored = storedFor(s, image)
	if slices.Contains(stored.GetSupersededFor(), serviceID) {
		if _, given := registry.ParseLogin(own); given {
			return own, nil
		}
	}
	return own, stored
}

// OwnLogin returns the login that a service has kept for the registry of its image, if any.
func OwnLogin(service *api.Service) (login registry.Login, given bool) {
	spec := service.GetSpec().GetTask()
	return registry.ParseLogin(ownLogin(spec.GetContainer().GetImage(), spec, service.GetPreviousSpec().GetTask()))
}
