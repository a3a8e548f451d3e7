package life

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skep/test/engines"
)

// swarmSize is the number of managers, each with its engine.
const swarmSize = 3

// swarm is three paired managers, two databases with their clients, a backup repository and a receiver.
type swarm struct {
	bin, dir  string
	lab       *engines.Lab
	journal   *journal
	nodes     []*node
	databases []*database
	inbox     *inbox
	// played has the rounds that have ended.
	played []*round
}

// environment is the environment of swarmd and swarmctl. It isolates them from the user's settings.
func (s *swarm) environment() []string {
	path := "PATH=" + s.bin + string(os.PathListSeparator) + os.Getenv("PATH")
	return append([]string{"HOME=" + s.dir, path}, s.nodes[0].Environment()...)
}

func (s *swarm) repository() string { return filepath.Join(s.dir, "repository") }

func (s *swarm) recoveryFile() string { return filepath.Join(s.dir, "recovery.env") }

func (s *swarm) nodesExcept(excluded ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return slices.Contains(excluded, n) })
}

func (s *swarm) nodeNamed(hostname string) (*node, error) {
	for _, n := range s.nodes {
		if n.Name == hostname {
			return n, nil
		}
	}
	return nil, fmt.Errorf("no node is named %q", hostname)
}

// start sets the swarm up. The caller must call stop, also after an error.
func (s *swarm) start(ctx context.Context, layer []byte) error {
	if err := s.startEngines(layer); err != nil {
		return err
	}
	if err := s.startManagers(ctx); err != nil {
		return err
	}
	if err := s.startDatabases(ctx); err != nil {
		return err
	}
	if err := s.require(ctx, "backup", "init", s.repository(), "--key-out", s.recoveryFile(), "--schedule", "0 0 29 2 *"); err != nil {
		return err
	}
	for _, db := range s.databases {
		db.savedAt = time.Now()
	}
	if err := s.require(ctx, "backup", "run"); err != nil {
		return err
	}
	return s.addReceiver(ctx)
}

func (s *swarm) addReceiver(ctx context.Context) (err error) {
	if s.inbox, err = startInbox(s.lab.Manager(), s.journal); err != nil {
		return err
	}
	file := filepath.Join(s.dir, "receiver.url")
	if err := os.WriteFile(file, []byte(s.inbox.url), 0o600); err != nil {
		return err
	}
	if err := s.require(ctx, "notify", "add", "inbox", "--url-file", file); err != nil {
		return err
	}
	return s.require(ctx, "notify", "test", "inbox")
}

func (s *swarm) startEngines(layer []byte) error {
	if err := s.lab.Open(); err != nil {
		return err
	}
	for i := range swarmSize {
		e, err := s.lab.NewEngine(i+1, "", nil)
		if err != nil {
			return err
		}
		s.nodes = append(s.nodes, &node{Engine: e, swarm: s})
	}
	for _, n := range s.nodes {
		if err := n.Await(); err != nil {
			return err
		}
		if err := engines.Publish(engines.Image{Name: image, Layer: layer}, n.Engine); err != nil {
			return err
		}
	}
	return nil
}

func (s *swarm) startManagers(ctx context.Context) error {
	first := s.nodes[0]
	if err := first.startSwarmd(ctx); err != nil {
		return err
	}
	var token string
	err := until(ctx, "the first manager answers", func() (err error) {
		token, err = s.read(ctx, first, "cluster", "join-token", "--quiet", "manager")
		return err
	})
	if err != nil {
		return err
	}
	err = s.require(ctx, "cluster", "update", "--heartbeatperiod", "2s", "--local-data", "hold",
		"--log-driver", "json-file", "--log-opt", "max-size=1m")
	if err != nil {
		return err
	}
	for _, n := range s.nodesExcept(first) {
		n.join = []string{"--join-addr", first.Addr, "--join-token", strings.TrimSpace(token)}
		if err := n.startSwarmd(ctx); err != nil {
			return err
		}
	}
	return until(ctx, "all nodes are paired managers", func() error { return s.whole(ctx) })
}

// startDatabases deploys each database twice, so that it has a revision to roll back to.
func (s *swarm) startDatabases(ctx context.Context) error {
	s.databases = newDatabases()
	for _, db := range s.databases {
		var err error
		if db.client, err = startClient(s.lab.Manager(), db.stack, s.journal); err != nil {
			return err
		}
		for range 2 {
			if err := s.deploy(ctx, db, db.newVersion()); err != nil {
				return err
			}
		}
	}
	return nil
}

// deploy deploys a version of a database outside of any fault.
func (s *swarm) deploy(ctx context.Context, db *database, version string) error {
	args, err := db.deployArguments(s.dir, release{version: version})
	if err != nil {
		return err
	}
	return s.require(ctx, args...)
}

// stop ends every process of the swarm.
func (s *swarm) stop() error {
	var errs []error
	for _, n := range s.nodes {
		errs = append(errs, n.killSwarmd(), n.Kill())
	}
	for _, db := range s.databases {
		if db.client != nil {
			db.client.stop()
		}
	}
	if s.inbox != nil {
		errs = append(errs, s.inbox.stop())
	}
	return errors.Join(append(errs, s.lab.Close())...)
}
