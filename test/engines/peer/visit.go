package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// serveSlowly is a server with a start-up time and a graceful shutdown.
func serveSlowly() error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // HTTP/2 resets a stream that is answered before its request has ended
		fmt.Fprintln(w, "hello from", host)
	})
	http.HandleFunc("/version", showVersion)
	server := &http.Server{Addr: ":8080", ReadHeaderTimeout: 5 * time.Second, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.Background())
	}
}

// visit sends requests to a name for ever. Each one resolves the name and tries every address.
func visit(name string) {
	for {
		addresses, err := net.LookupHost(name)
		for _, address := range addresses {
			failure := get("http://" + net.JoinHostPort(address, "8080"))
			if failure == nil {
				err = nil
				break
			}
			err = errors.Join(err, failure)
		}
		if err != nil {
			fmt.Println("failed:", err)
		}
		http.DefaultClient.CloseIdleConnections()
		time.Sleep(100 * time.Millisecond)
	}
}
