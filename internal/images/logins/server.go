package logins

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	maxLogins   = 100
	maxUsername = 255
	// MaxPassword is the size limit of a password or token, in bytes.
	MaxPassword = 16 << 10
)

var helperName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}$`)

// Config configures a Server. Store and Now are required.
type Config struct {
	Store *store.Store
	Now   func() time.Time
	// Engine is the address of the Docker Engine whose mirrors and insecure registries apply, if any.
	// It also repeats the requests to a registry that fail.
	Engine string
	// RunHelper replaces the docker-credential programs in tests.
	RunHelper func(ctx context.Context, name, host string) (registry.Login, error)
}

// Server implements skep.v1.Registries, and supplies logins to the dispatcher.
type Server struct {
	skep.UnimplementedRegistriesServer
	cfg    Config
	client *registry.Client

	mu sync.Mutex
	// helpers is keyed by scope.
	helpers map[string]*helper
	checks  map[hostLogin]check
}

// New returns a Server.
func New(cfg Config) *Server {
	if cfg.RunHelper == nil {
		cfg.RunHelper = runHelper
	}
	return &Server{
		cfg: cfg, client: &registry.Client{Settings: registry.EngineSettings(cfg.Engine), Engine: cfg.Engine},
		helpers: map[string]*helper{}, checks: map[hostLogin]check{},
	}
}

// Login stores a login, unless its helper fails or the registry refuses it.
func (m *Server) Login(ctx context.Context, r *skep.RegistryLoginRequest) (*skep.RegistryLoginResponse, error) {
	scope, err := ParseScope(r.GetScope())
	if err != nil {
		return nil, err
	}
	if err := checkRequest(r); err != nil {
		return nil, err
	}
	stored := &skep.StoredRegistryLogin{Password: r.Password, Login: &skep.RegistryLogin{
		Scope: scope, Username: r.Username, Helper: r.Helper, StoredAt: timestamppb.New(m.cfg.Now()),
	}}
	login := registry.Login{Username: r.Username, Password: r.Password}
	if r.Helper != "" { // not through helperOf: a failure must not discard the current login's token
		found := m.newHelper(stored.Login).get(ctx)
		if login = found.login; found.err != nil {
			return nil, model.Errorf(model.Precondition, "%w; make it work on every manager and try again", found.err)
		}
	}
	response := &skep.RegistryLoginResponse{Login: stored.Login}
	switch err := m.client.Check(ctx, hostOf(scope), login); {
	case model.KindOf(err) == model.Denied:
		return nil, model.Errorf(model.Invalid,
			"%s refuses this login, so it was not stored: check the user name and password", hostOf(scope))
	case err != nil:
		response.Unchecked = err.Error()
	}
	err = m.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		_, replaces := tx.Resources.Get(state.RegistryLoginID(scope))
		if !replaces && len(allStored(tx.Snapshot)) >= maxLogins {
			return model.Errorf(model.Exhausted,
				"the swarm has the maximum of %d registry logins: remove one with 'swarmctl registry logout'",
				maxLogins)
		}
		return collection.RegistryLogins().Put(tx, stored)
	})
	if err != nil {
		return nil, err
	}
	return response, nil
}

func checkRequest(r *skep.RegistryLoginRequest) error {
	switch {
	case r.Helper != "" && r.Username+r.Password != "":
		return model.Errorf(model.Invalid, "give either a credential helper, or a user name and a password")
	case r.Helper != "" && (!helperName.MatchString(r.Helper) || strings.HasPrefix(r.Helper, helperPrefix)):
		return model.Errorf(model.Invalid,
			"invalid helper %.80q: give the part of the program's name after %s", r.Helper, helperPrefix)
	case r.Helper != "":
		return nil
	case r.Username == "" || len(r.Username) > maxUsername || strings.Contains(r.Username, ":"):
		return model.Errorf(model.Invalid, "the user name must have 1 to %d bytes and no colon", maxUsername)
	case r.Password == "" || len(r.Password) > MaxPassword:
		return model.Errorf(model.Invalid, "the password must have 1 to %d bytes", MaxPassword)
	}
	return nil
}

// Logout removes a stored login.
func (m *Server) Logout(ctx context.Context, r *skep.RegistryLogoutRequest) (*skep.RegistryLogoutResponse, error) {
	scope, err := ParseScope(r.GetScope())
	if err != nil {
		return nil, err
	}
	err = m.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		existed, err := collection.RegistryLogins().Remove(tx, state.RegistryLoginID(scope))
		if !existed {
			return model.Errorf(model.NotFound, "no login is stored for %s; 'swarmctl registry ls' lists them", scope)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.helpers, scope)
	return &skep.RegistryLogoutResponse{}, nil
}

// ListLogins lists the stored logins without their passwords.
func (m *Server) ListLogins(
	context.Context, *skep.ListRegistryLoginsRequest,
) (*skep.ListRegistryLoginsResponse, error) {
	response := &skep.ListRegistryLoginsResponse{}
	for _, stored := range allStored(m.cfg.Store.Read()) {
		response.Logins = append(response.Logins, stored.Login)
	}
	return response, nil
}

// ResolveImage looks up an image with the caller's login, and with the stored one if the caller has none
// or the registry refuses it.
func (m *Server) ResolveImage(ctx context.Context, r *skep.ResolveImageRequest) (*skep.ResolveImageResponse, error) {
	name, err := reference.ParseNormalizedNamed(r.GetImage())
	if err != nil {
		return nil, model.Errorf(model.Invalid, "invalid image %.300q: %.300v", r.GetImage(), err)
	}
	if state.IsShipped(r.Image) {
		return resolveShipped(m.cfg.Store.Read(), r.Image), nil
	}
	stored := storedFor(m.cfg.Store.Read(), r.Image)
	if stored == nil && r.RequireStoredLogin {
		return nil, model.Errorf(model.Precondition, "no login is stored for %s", name.Name())
	}
	var found *skep.ResolveImageResponse
	err = m.withLogins(ctx, r.RegistryAuth, stored, func(login registry.Login) (err error) {
		found, err = m.client.Resolve(ctx, name, login, r.KnownDigest)
		return err
	})
	if err != nil {
		return &skep.ResolveImageResponse{Error: err.Error(), Unreachable: registry.Unreachable(err), Missing: registry.Missing(err)}, nil
	}
	if digest.Digest(r.CompareWith).Validate() == nil {
		lookups := Lookups{server: m, own: r.RegistryAuth, stored: stored}
		found.UnchangedPlatforms = lookups.UnchangedPlatforms(ctx, name, [2]string{r.CompareWith, found.Digest})
	}
	return found, nil
}

// withLogins calls request with the encoded login, and with the stored one if that is empty or refused. stored may be nil.
func (m *Server) withLogins(ctx context.Context, encoded string, stored *skep.StoredRegistryLogin, request func(registry.Login) error,
) (err error) {
	login, given := registry.ParseLogin(encoded)
	if given || stored == nil {
		err = request(login)
	}
	if stored != nil && (!given || model.KindOf(err) == model.Denied) {
		if login, err = m.credentials(ctx, stored); !login.Empty() {
			err = request(login)
		}
	}
	return err
}
