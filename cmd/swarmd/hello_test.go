package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

func interruptible() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
}

// hello is the test workload: a web server on $PORT that identifies its task. GET /exit?status=3 makes
// it exit with that status. It does not drain requests on shutdown.
func hello() {
	http.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "%s from %s, process %d\n", cmp.Or(os.Getenv("GREETING"), "hello"), os.Getenv("SKEP_TASK_NAME"), os.Getpid())
	})
	http.HandleFunc("GET /slow", func(http.ResponseWriter, *http.Request) { <-time.After(50 * time.Millisecond) })
	http.HandleFunc("GET /exit", func(_ http.ResponseWriter, r *http.Request) {
		status, err := strconv.Atoi(r.FormValue("status"))
		if err != nil {
			status = 1
		}
		leave(status)
	})
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", os.Getenv("PORT")))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		leave(1)
	}
	ctx, _ := interruptible()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	fmt.Println("listening", os.Args[1:])
	_ = http.Serve(listener, nil)
	fmt.Println("ended")
	leave(0)
}

// leave exits immediately. os.Exit would wait a second under the race detector, because tasks do not
// inherit the script's GORACE.
func leave(status int) { syscall.Exit(status) }
