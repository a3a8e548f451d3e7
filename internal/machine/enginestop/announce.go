package enginestop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/moby/moby/api/types/system"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/ca"
	"skep/client"
)

// managerTimeout is how long one manager gets to answer before the next is asked.
const managerTimeout = 15 * time.Second

// errNoLeader means that no manager could be reached, or that they have no leader.
var errNoLeader = errors.New("no leader answers")

// announce tells the leader that the engine is about to stop. It uses the engine's certificate and the engine's
// managers, so it needs no swarmd, and succeeds whenever the engine could report the exits of its tasks.
func announce(ctx context.Context, engine system.Info) error {
	secure, err := credentialsOf(engine.DockerRootDir)
	if err != nil {
		return fmt.Errorf("read the engine's certificate: %w", err)
	}
	for _, manager := range engine.Swarm.RemoteManagers {
		err = announceAt(ctx, manager.Addr, secure)
		if code := status.Code(err); code != codes.Unavailable && code != codes.DeadlineExceeded {
			return err
		}
	}
	return errors.Join(errNoLeader, err)
}

func announceAt(ctx context.Context, addr string, secure credentials.TransportCredentials) error {
	ctx, cancel := context.WithTimeout(ctx, managerTimeout)
	defer cancel()
	conn, err := client.Dial(addr, secure)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = skep.NewEngineStopsClient(conn).AnnounceEngineStop(ctx, &skep.AnnounceEngineStopRequest{})
	return err
}

func credentialsOf(dataDir string) (credentials.TransportCredentials, error) {
	dir := filepath.Join(dataDir, "swarm", "certificates")
	rootText, rootErr := os.ReadFile(filepath.Join(dir, "swarm-root-ca.crt"))
	keyText, keyErr := os.ReadFile(filepath.Join(dir, "swarm-node.key"))
	chain, chainErr := os.ReadFile(filepath.Join(dir, "swarm-node.crt"))
	if err := errors.Join(rootErr, keyErr, chainErr); err != nil {
		return nil, err
	}
	root, err := ca.ParseRoot(rootText, time.Now())
	if err != nil {
		return nil, err
	}
	key, err := ca.ParseKey(keyText)
	if err != nil {
		return nil, err
	}
	cert, err := ca.NewCertificate(root, chain, key)
	if err != nil {
		return nil, err
	}
	return ca.NewIdentity(root, cert, time.Now).ClientCredentials(ca.ManagerOU), nil
}

// CheckCertificates returns an error if the key and the certificates of the engine's node cannot be read.
func CheckCertificates(dataDir string) error {
	_, err := credentialsOf(dataDir)
	return err
}
