package localengine

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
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
	// Paired records, for later starts, that it has been paired.
	Paired func() error
}

// adoptSurvivor asks the leader to pair a restored manager with an engine that was in the swarm before the restore.
// It returns nil if there is no such engine, or once the two are a pair.
func (l *Link) adoptSurvivor(ctx context.Context, conn *grpc.ClientConn, m Membership, joinedBySelf bool) error {
	if l.Restored == nil || joinedBySelf || m.NodeID == l.Node.EngineID() {
		return nil
	}
	identity := l.Restored.Identity
	root, leaf, err := m.certificates().read()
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
	if !slices.ContainsFunc(root.Certificates(), identity.Root().Certificates()[0].Equal) {
		return joinAnew("its Docker Engine trusts a CA from after the backup")
	}
	_, err = skep.NewPairingClient(conn).Pair(ctx, &skep.PairRequest{EngineNodeId: m.NodeID, Survivor: true})
	if status.Code(err) == codes.NotFound {
		return joinAnew("its Docker Engine has joined the swarm after the backup")
	}
	if err != nil {
		return err
	}
	return errors.New("the restored manager is adopting the Docker Engine of this machine")
}

func joinAnew(reason string) error {
	return addressMismatchError{reason: reason, afterRestore: true, asNewNode: true}
}

// read returns the root that the engine trusts, and its own certificate, which is not verified.
func (c certificates) read() (*ca.Root, *x509.Certificate, error) {
	bundle, rootErr := os.ReadFile(filepath.Join(c.used(), "swarm-root-ca.crt"))
	chain, chainErr := os.ReadFile(filepath.Join(c.used(), "swarm-node.crt"))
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
