package withdrawals

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/access/rights"
	"skep/internal/access/users"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// limitTo withdraws the access that a record does not give, and describes each change in a line. Each change has its
// own transaction, because the size of one is limited. own is as in [Source.Apply].
func limitTo(ctx context.Context, st *store.Store, record *skep.AccessRecord, own []string) (string, error) {
	var changes []string
	for _, u := range collection.Users().SortedBy(st.Read(), (*skep.User).GetName) {
		change, err := limitUser(ctx, st, u, record.Users[u.Id])
		if err != nil {
			return "", fmt.Errorf("user %s: %w", u.Name, err)
		}
		if change != "" {
			changes = append(changes, change)
		}
	}
	revoked, err := revokeDashboardTokens(ctx, st, record)
	if err != nil {
		return "", fmt.Errorf("revoke a dashboard token: %w", err)
	}
	var rotated []string
	err = st.Update(ctx, func(tx *store.Tx) (err error) {
		rotated, err = rotateJoinTokens(tx, record)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("rotate a join token: %w", err)
	}
	refused, err := withdrawNodes(ctx, st, record.NodeIds, own)
	if err != nil {
		return "", fmt.Errorf("withdraw a removed node: %w", err)
	}
	return strings.Join(slices.Concat(changes, revoked, rotated, refused), "\n"), nil
}

// limitUser returns "" if it changes nothing. later is nil if the user was removed.
func limitUser(ctx context.Context, st *store.Store, u *skep.User, later *skep.AccessRecord_User) (string, error) {
	remove := func(tx *store.Tx) error { return users.Remove(tx, u.Id) }
	if later == nil {
		return "user " + u.Name + " is removed", st.Update(ctx, remove)
	}
	limited := proto.CloneOf(u)
	limited.Rights = rights.Common(u.Rights, later.Rights)
	if limited.Rights == nil {
		return "user " + u.Name + " is removed, because none of the rights in the backup are left", st.Update(ctx, remove)
	}
	if later.ExpiresAt.AsTime().Before(u.ExpiresAt.AsTime()) {
		limited.ExpiresAt = later.ExpiresAt
	}
	if proto.Equal(limited, u) {
		return "", nil
	}
	err := st.Update(ctx, func(tx *store.Tx) error { return collection.Users().Put(tx, limited) })
	return "user " + u.Name + " is limited to " + users.Describe(limited), err
}

func revokeDashboardTokens(ctx context.Context, st *store.Store, record *skep.AccessRecord) (changes []string, _ error) {
	for token := range st.Read().ResourcesOf(state.DashboardTokenKind) {
		if slices.Contains(record.DashboardTokenIds, token.Id) {
			continue
		}
		if err := st.Update(ctx, func(tx *store.Tx) error { return tx.Delete(token) }); err != nil {
			return nil, err
		}
		changes = append(changes, "dashboard token "+token.Id+" is revoked")
	}
	return changes, nil
}

// rotateJoinTokens makes new tokens, and does not bring back the later ones: they may be an intruder's, or be for
// another root certificate.
func rotateJoinTokens(tx *store.Tx, record *skep.AccessRecord) (changes []string, _ error) {
	cluster := proto.CloneOf(clusterOf(tx.Snapshot))
	root, err := ca.ParseRoot(cluster.GetRootCa().GetCaCert(), tx.Now())
	if err != nil {
		return nil, err
	}
	fresh, err := ca.NewRootCA(root, nil)
	if err != nil {
		return nil, err
	}
	tokens := cmp.Or(cluster.RootCa.JoinTokens, &api.JoinTokens{})
	cluster.RootCa.JoinTokens = tokens
	if !bytes.Equal(digest(tokens.GetWorker()), record.WorkerTokenDigest) {
		tokens.Worker = fresh.JoinTokens.Worker
		changes = append(changes, "the worker join token is replaced")
	}
	if !bytes.Equal(digest(tokens.GetManager()), record.ManagerTokenDigest) {
		tokens.Manager = fresh.JoinTokens.Manager
		changes = append(changes, "the manager join token is replaced")
	}
	return changes, tx.Update(cluster)
}
