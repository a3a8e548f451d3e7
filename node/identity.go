package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"skep/api"
	"skep/ca"
	"skep/client"
	"skep/internal/sys/cleantext"
	"skep/internal/sys/vfs"
	"skep/model"
)

const (
	certificatesDir = "certificates"
	// bootstrapKeyFile holds the root CA key of a new swarm until the cluster object that
	// contains the key is durable.
	bootstrapKeyFile = "swarm-root-ca.key"
)

// loadIdentity loads the node's certificate. member is false for a new node.
func (n *node) loadIdentity(ctx context.Context) (member bool, err error) {
	root, cert, err := n.files.Load(n.cfg.Now())
	if errors.Is(err, fs.ErrNotExist) {
		return false, n.dir.checkNew()
	}
	if err != nil {
		return false, err
	}
	if err := cert.Valid(n.cfg.Now()); err != nil {
		// The node was down for a long time, or a clock is or was wrong. It keeps running its
		// tasks while obtainCertificate gets a new certificate.
		n.cfg.Log.WarnContext(ctx, "certificate is not valid; renewing it before connecting to the managers", slog.Any("error", err))
	}
	if n.cfg.JoinToken != "" {
		n.cfg.Log.InfoContext(ctx, "ignoring the join token: this node is already a member", slog.String("node.id", cert.NodeID))
	}
	if n.rootKey, err = n.dir.read(certificatesDir, bootstrapKeyFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("read the root CA key of the new swarm: %w", err)
	}
	n.identity = ca.NewIdentity(root, cert, n.cfg.Now)
	return true, nil
}

// obtainIdentity joins the swarm at JoinAddr, or initializes a new swarm.
func (n *node) obtainIdentity(ctx context.Context) (err error) {
	var root *ca.Root
	var cert *ca.Certificate
	if n.cfg.JoinAddr != "" {
		root, cert, err = n.join(ctx)
	} else if err = n.checkEngine(ctx, nil); err == nil {
		root, cert, n.rootKey, err = n.bootstrap()
	}
	if err != nil {
		return err
	}
	n.identity = ca.NewIdentity(root, cert, n.cfg.Now)
	return nil
}

func (n *node) isManager() bool { return n.identity.Role() == api.NodeRole_MANAGER }

// bootstrap creates the root CA of a new swarm and this node's certificate. The root
// key is written first, because the certificate marks the node as a member.
func (n *node) bootstrap() (*ca.Root, *ca.Certificate, []byte, error) {
	root, rootKey, cert, err := ca.Bootstrap(model.NewID(rand.Reader), model.NewID(rand.Reader), n.cfg.Now(), ca.DefaultLifetime)
	if err != nil {
		return nil, nil, nil, err
	}
	if err := vfs.MakeDir(n.machine.FS, n.dir.join(certificatesDir)); err != nil {
		return nil, nil, nil, fmt.Errorf("create the certificates directory: %w", err)
	}
	if err := n.dir.write(rootKey, certificatesDir, bootstrapKeyFile); err != nil {
		return nil, nil, nil, fmt.Errorf("save the root CA key of the new swarm: %w", err)
	}
	return root, cert, rootKey, n.files.Save(root, cert)
}

// joinToken returns the token from JoinTokenFile or JoinToken.
func (c Config) joinToken() (ca.Token, error) {
	switch {
	case c.JoinTokenFile != "":
		text, err := cleantext.ReadFile(c.JoinTokenFile)
		if err != nil {
			return ca.Token{}, fmt.Errorf("--join-token-file: %w", err)
		}
		return ca.ParseToken(text)
	case c.JoinToken == "":
		return ca.Token{}, errors.New("--join-addr without a join token: this node has not joined a swarm yet; " +
			"set $SWARM_JOIN_TOKEN or --join-token-file; 'swarmctl cluster join-token worker' on a manager prints the token")
	}
	return ca.ParseToken(c.JoinToken)
}

// join requests a certificate from the manager at JoinAddr.
func (n *node) join(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	token, err := n.cfg.joinToken()
	if err != nil {
		return nil, nil, err
	}
	n.managers = client.NewManagers(n.cfg.JoinAddr)
	root, cert, err := n.requestIdentity(ctx, token)
	if ctx.Err() != nil {
		return nil, nil, ctx.Err()
	}
	if model.KindOf(err) == model.Invalid {
		err = fmt.Errorf("%w; 'swarmctl cluster join-token worker' (or manager) on a manager prints the current token", err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("join the swarm at %s: %w", n.cfg.JoinAddr, err)
	}
	if err := n.files.Save(root, cert); err != nil {
		return nil, nil, err
	}
	if n.cfg.Takeover { // beginTakeover has saved the state
		return root, cert, nil
	}
	return root, cert, n.dir.save(state{Managers: []string{n.cfg.JoinAddr}})
}

func (n *node) requestIdentity(ctx context.Context, token ca.Token) (*ca.Root, *ca.Certificate, error) {
	joiner := newJoiner(&n.cfg, n.machine, n.managers)
	root, err := joiner.DownloadRoot(ctx, token.Digest)
	if err != nil {
		return nil, nil, err
	}
	if err := n.checkEngine(ctx, root); err != nil {
		return nil, nil, err
	}
	cert, err := joiner.RequestCertificate(ctx, root, token, n.cfg.Availability)
	return root, cert, err
}

// raftKeys returns the raft log's encryption keys, and creates one if there is no log
// yet.
func (n *node) raftKeys() (ca.RaftKeys, error) {
	keys, err := n.files.RaftKeys()
	if err != nil {
		return keys, err
	}
	saved, err := n.dir.load()
	if err != nil {
		return keys, err
	}
	found, err := n.dir.has(raftDir)
	switch {
	case err != nil:
		return keys, fmt.Errorf("check for the raft log: %w", err)
	case !found && saved.RaftID != 0 && n.rootKey == nil:
		return keys, fmt.Errorf("the raft log is missing: %s does not exist, and raft member %x cannot safely rejoin without it: restore it from a backup, or demote and remove this node on another manager ('swarmctl node demote' and 'node rm') and join again with an empty --state-dir", n.dir.join(raftDir), saved.RaftID)
	case keys.Write() != nil:
		return keys, nil
	case found:
		return keys, fmt.Errorf("the key of the log in %s is missing from the node's key file: restore %s from a backup, or start over with an empty --state-dir", n.dir.join(raftDir), n.dir.join(certificatesDir))
	}
	keys.Current = new([ca.RaftKeySize]byte)
	if _, err := rand.Read(keys.Current[:]); err != nil {
		return keys, err
	}
	return keys, n.files.SetRaftKey(*keys.Current)
}

// maintainIdentity starts the goroutines that renew the certificate, follow root
// rotations and report both to the managers.
func (n *node) maintainIdentity(ctx context.Context, run func(func() error)) {
	run(func() error { return ignoreCanceled(n.certs.renewer.Run(ctx)) })
	run(func() error { n.certs.followRoot(ctx); return nil })
	run(func() error { n.reportIdentity(ctx); return nil })
}

// reportIdentity refreshes the node description when the certificate or root changes.
func (n *node) reportIdentity(ctx context.Context) {
	for {
		changed := n.identity.Changed()
		select {
		case <-changed:
			n.agent.Refresh()
			n.pairing.wake() // a promotion needs the pairing to be verified again
		case <-ctx.Done():
			return
		}
	}
}
