package main

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/internal/testing/fakeengine"
)

// startFakeEngine implements "engine INFO". It sets $ENGINE to the socket of an engine with the API
// versions of Docker 29.0, which answers every request with the JSON text INFO.
func startFakeEngine(t *testing.T, ts *testscript.TestScript, args []string) {
	if len(args) != 1 {
		ts.Fatalf("usage: engine INFO")
	}
	engine := fakeengine.Start(t, "1.44", "1.52", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, args[0]) })
	ts.Setenv("ENGINE", engine.Socket)
}
