package controlapi

import (
	"context"
	"time"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Config configures a Server. Store and NewID are required.
type Config struct {
	Store *store.Store
	// NewID generates object IDs.
	NewID func() string
	// CheckTemplates returns an Invalid error if a service's templates cannot be expanded.
	// Nil skips the check.
	CheckTemplates func(*api.ServiceSpec) error
	// CheckDriver returns a Precondition error if a secret driver is unavailable. It is
	// called outside transactions. Nil rejects all drivers.
	CheckDriver func(ctx context.Context, name string) error
	// CheckEncryption returns a Precondition error if engines cannot encrypt a network. It
	// is called outside transactions. Nil skips the check.
	CheckEncryption func() error
	// Members lists the raft members, for manager status and for the demotion and removal
	// checks. It may be nil.
	Members func() []*api.RaftMember
	// Learners lists the raft IDs of non-voting members. It may be nil.
	Learners func() []uint64
	// Promotable returns an error if a node may not become a manager. It runs inside a
	// transaction and must not do I/O or call the store. It defaults to
	// model.CheckPromotion.
	Promotable func(*api.Node) error
	// NewJoinToken creates a join token for the PEM root bundle caCert. If it is nil,
	// token rotation is Unimplemented.
	NewJoinToken func(caCert []byte) (string, error)
	// External is the client for external CAs. If it is nil, they are Unimplemented.
	External ExternalCA
	// Now is the clock for certificates and deadlines. It defaults to time.Now.
	Now func() time.Time
}

// Server serves Control. Create it with New.
type Server struct {
	api.UnimplementedControlServer
	store          *store.Store
	newID          func() string
	checkTemplates func(*api.ServiceSpec) error
	checkDriver    func(context.Context, string) error
	canEncrypt     func() error
	members        func() []*api.RaftMember
	learners       func() []uint64
	promotable     func(*api.Node) error
	newJoinToken   func(caCert []byte) (string, error)
	external       ExternalCA
	now            func() time.Time
	// dryRun is set if store is a fork.
	dryRun bool
}

// New returns a server over cfg.Store.
func New(cfg Config) *Server {
	s := &Server{
		store:          cfg.Store,
		newID:          cfg.NewID,
		checkTemplates: cfg.CheckTemplates,
		checkDriver:    cfg.CheckDriver,
		canEncrypt:     cfg.CheckEncryption,
		members:        cfg.Members,
		learners:       cfg.Learners,
		promotable:     cfg.Promotable,
		newJoinToken:   cfg.NewJoinToken,
		external:       cfg.External,
		now:            cfg.Now,
	}
	if s.now == nil {
		s.now = time.Now
	}
	if s.checkTemplates == nil {
		s.checkTemplates = func(*api.ServiceSpec) error { return nil }
	}
	if s.checkDriver == nil {
		s.checkDriver = func(_ context.Context, name string) error {
			return model.Errorf(model.Precondition, "driver %q not found: this manager has no plugins; supply the secret's data instead", name)
		}
	}
	if s.canEncrypt == nil {
		s.canEncrypt = func() error { return nil }
	}
	if s.members == nil {
		s.members = func() []*api.RaftMember { return nil }
	}
	if s.learners == nil {
		s.learners = func() []uint64 { return nil }
	}
	if s.promotable == nil {
		s.promotable = model.CheckPromotion
	}
	if s.newJoinToken == nil {
		s.newJoinToken = func([]byte) (string, error) {
			return "", model.Errorf(model.Unimplemented, "this manager cannot create join tokens; omit the rotation")
		}
	}
	return s
}

// WithStore returns a server with the same rules over another store, for dry runs.
func (s *Server) WithStore(other *store.Store) *Server {
	copied := *s
	copied.store, copied.dryRun = other, s.dryRun || other != s.store
	return &copied
}

// find returns the object with the given ID, or an error for the client.
func find[T store.Object](s *store.Snapshot, id string) (T, error) {
	var zero T
	kind := store.KindOf(zero)
	if err := checkID(kind, id); err != nil {
		return zero, err
	}
	if o, ok := store.Get[T](s, id); ok {
		return o, nil
	}
	return zero, model.Errorf(model.NotFound, "%s %.80q not found; check the ID", kind, id)
}

func checkID(kind store.Kind, id string) error {
	if id == "" {
		return model.Errorf(model.Invalid, "invalid argument: the %s ID is empty; specify the %s by its ID", kind, kind)
	}
	return nil
}

// checkUpdateTarget verifies that an update names an object and a version.
func checkUpdateTarget(kind store.Kind, id string, version *api.Version) error {
	if err := checkID(kind, id); err != nil {
		return err
	}
	if version == nil {
		return model.Errorf(model.Invalid, "invalid argument: the update of %s %.80q has no version; send the version that was read", kind, id)
	}
	return nil
}

func checkVersion(old store.Object, version *api.Version) error {
	if old.GetMeta().GetVersion().GetIndex() != version.GetIndex() {
		return model.Errorf(model.Conflict, "update out of sequence: %s %.80q was changed since it was read; read it again and repeat the change", store.KindOf(old), old.GetId())
	}
	return nil
}

// update replaces an object with the modified copy that f returns, provided that the
// object still has the given version.
func update[T store.Object](ctx context.Context, s *Server, id string, version *api.Version, f func(tx *store.Tx, old T) (T, error)) (T, error) {
	var zero, written T
	if err := checkUpdateTarget(store.KindOf(zero), id, version); err != nil {
		return zero, err
	}
	err := s.store.Update(ctx, func(tx *store.Tx) error {
		old, err := find[T](tx.Snapshot, id)
		if err != nil {
			return err
		}
		if err := checkVersion(old, version); err != nil {
			return err
		}
		if written, err = f(tx, old); err != nil {
			return err
		}
		if err := writeAccepted(tx, written); err != nil {
			return err
		}
		written, err = find[T](tx.Snapshot, id)
		return err
	})
	if err != nil {
		return zero, err
	}
	return written, nil
}

// writeAccepted stores a client's update. As in Docker, the version advances even if nothing else
// changes, because clients wait for that.
func writeAccepted(tx *store.Tx, o store.Object) error {
	if err := tx.Update(o); err != nil {
		return err
	}
	if !tx.Wrote(o) {
		tx.Rewrite(o)
	}
	return nil
}

// remove deletes an object unless check returns an error.
func remove[T store.Object](ctx context.Context, s *Server, id string, check func(tx *store.Tx, o T) error) error {
	return s.store.Update(ctx, func(tx *store.Tx) error {
		o, err := find[T](tx.Snapshot, id)
		if err != nil {
			return err
		}
		if err := check(tx, o); err != nil {
			return err
		}
		return tx.Delete(o)
	})
}

// create writes a new object.
func create(ctx context.Context, s *Server, f func(tx *store.Tx) (store.Object, error)) error {
	return s.store.Update(ctx, func(tx *store.Tx) error {
		o, err := f(tx)
		if err != nil {
			return err
		}
		return tx.Create(o)
	})
}
