package backupnode

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
)

func TestLockedContainerDoesNotProlongThePause(t *testing.T) {
	t.Parallel()
	socket := t.TempDir() + "/s"
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	limit, expire := context.WithCancel(t.Context())
	defer expire()
	// The copy that locks web lasts until worker is resumed.
	unlocked := make(chan struct{})
	unlock := sync.OnceFunc(func() { close(unlocked) })
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/worker/pause"):
			expire()
		case strings.HasSuffix(r.URL.Path, "/worker/unpause"):
			unlock()
		case strings.Contains(r.URL.Path, "/web/"):
			<-unlocked
		}
		w.Header().Set("Api-Version", "1.44")
	})}
	go server.Serve(listener)
	defer server.Close()
	if err := pauseAll(limit, socket, []string{"web", "worker"}); err != nil {
		t.Fatal(err)
	}
}
