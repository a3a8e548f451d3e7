package main

import (
	"os"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/ca"
	"skep/internal/testing/cfssltest"
)

// external ROOT FILE starts an external CA that trusts the swarm root in ROOT. It writes its own root
// to FILE and its URL to $EXTERNAL.
func external(t *testing.T, ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: external ROOT FILE")
	}
	bundle, err := os.ReadFile(ts.MkAbs(args[0]))
	ts.Check(err)
	trusted, err := ca.ParseRoot(bundle, time.Now())
	ts.Check(err)
	root, key, err := ca.NewRoot(time.Now())
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[1]), root.PEM(), 0o600))
	ts.Setenv("EXTERNAL", cfssltest.Start(t, cfssltest.Config{Root: root, Key: key, Clients: []*ca.Root{trusted, root}}).URL)
}

// newRoot writes a new root certificate and its key.
func newRoot(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: newroot CERT KEY")
	}
	root, key, err := ca.NewRoot(time.Now())
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), root.PEM(), 0o600))
	ts.Check(os.WriteFile(ts.MkAbs(args[1]), key, 0o600))
}
