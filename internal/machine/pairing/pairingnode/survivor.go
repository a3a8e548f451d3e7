package pairingnode

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/ca"
)

// A manager can be restored on the machine of one of its workers, the survivor. That machine's engine is a node of the
// swarm already, but it is paired with the worker's swarmd, and looks for the lost manager. The restored manager adopts
// it. The engine keeps its node ID, and with it the claims, pins and labels of the machine.

// probeTimeout is how long a manager gets to answer.
const probeTimeout = 5 * time.Second

// Dialer opens a TCP connection.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// RestoredManager describes a manager that has not been paired since its restore. All fields are required.
type RestoredManager struct {
	Identity *ca.Identity
	Dial     Dialer
	// IssueForEngine returns the root, and a certificate for the engine that the manager has adopted.
	IssueForEngine func(context.Context) (*ca.Root, *ca.Certificate, error)
	// Paired records, for later starts, that it has been paired.
	Paired func() error
}

// adoptSurvivor asks the leader to pair a restored manager with an engine that was in the swarm before the restore.
// It returns nil if there is no such engine, or once the two are a pair.
func (l *Link) adoptSurvivor(ctx context.Context, conn *grpc.ClientConn, m Membership, joinedBySelf bool) error {
	if l.Restored == nil || joinedBySelf {
		return nil
	}
	identity := l.Restored.Identity
	root, leaf, err := readCertificates(m.certificates().used())
	if m.NodeID == l.Node.EngineID() {
		if err == nil && !l.Restored.isTrustedBy(root) {
			return addressMismatchError{reason: "its Docker Engine trusts a CA from after the backup", afterRestore: true}
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the certificates of the Docker Engine: %w", err)
	}
	if !slices.Contains(leaf.Subject.Organization, identity.ClusterID()) {
		return nil // the leader's refusal has the remedy
	}
	others := slices.DeleteFunc(slices.Clone(m.managers), l.isManagerAddr)
	if addr := AnsweringManager(ctx, l.Restored.Dial, identity.ClusterID(), others); addr != "" {
		return fmt.Errorf("its Docker Engine still works for the manager at %s, from which this one was restored: stop one of the two managers", addr)
	}
	_, err = skep.NewPairingClient(conn).Pair(ctx, &skep.PairRequest{EngineNodeId: m.NodeID, Survivor: true})
	if status.Code(err) == codes.NotFound {
		return addressMismatchError{reason: "its Docker Engine has joined the swarm after the backup", afterRestore: true, asNewNode: true}
	}
	if err != nil {
		return err
	}
	return errors.New("the restored manager is adopting the Docker Engine of this machine")
}

func (r *RestoredManager) isTrustedBy(root *ca.Root) bool {
	return slices.ContainsFunc(root.Certificates(), r.Identity.Root().Certificates()[0].Equal)
}

// replaceLaterCA replaces the saved certificates of an engine that has left, if they are from a CA that the restored
// swarm does not know. The root is written last, so that an interrupted replacement is repeated.
func (r *RestoredManager) replaceLaterCA(ctx context.Context, c certificates) error {
	_, err := os.Stat(c.saved())
	if c.nodeID == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if trusted, _, err := readCertificates(c.saved()); err == nil && r.isTrustedBy(trusted) {
		return nil
	}
	root, cert, err := r.IssueForEngine(ctx)
	if err != nil {
		return err
	}
	key, err := cert.Key().Reveal()
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.saved(), keyFile), key, 0o600); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.saved(), certificateFile), cert.PEM(), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(c.saved(), rootFile), root.PEM(), 0o644)
}

// readCertificates returns the root that an engine trusts, and its own certificate, which is not verified.
func readCertificates(dir string) (*ca.Root, *x509.Certificate, error) {
	bundle, rootErr := os.ReadFile(filepath.Join(dir, rootFile))
	chain, chainErr := os.ReadFile(filepath.Join(dir, certificateFile))
	if err := errors.Join(rootErr, chainErr); err != nil {
		return nil, nil, err
	}
	root, rootErr := ca.ParseRoot(bundle, time.Now())
	leaf, chainErr := ca.Leaf(chain)
	return root, leaf, errors.Join(rootErr, chainErr)
}

// AnsweringManager returns the first address at which a manager of the swarm clusterID answers, or "". It does not
// verify the manager's certificate, because the CA may have been rotated, and an answer only leads to a refusal.
func AnsweringManager(ctx context.Context, dial Dialer, clusterID string, addrs []string) string {
	for _, addr := range addrs {
		if slices.Contains(swarmsAt(ctx, dial, addr), clusterID) {
			return addr
		}
	}
	return ""
}

// swarmsAt returns the organizations in the certificate of the server at addr, if one answers.
func swarmsAt(ctx context.Context, dial Dialer, addr string) []string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	raw, err := dial(ctx, addr)
	if err != nil {
		return nil
	}
	defer raw.Close()
	conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, ServerName: ca.CAName, NextProtos: []string{"h2"}})
	if conn.HandshakeContext(ctx) != nil {
		return nil
	}
	return conn.ConnectionState().PeerCertificates[0].Subject.Organization
}
