// Command rowdb is the database of the life test. It appends the rows that it gets to /data/rows, each with the name of
// its container, and acknowledges a row once it is synced. It takes no lock, so a second writer shows in the file.
//
// It connects to its client, at $CLIENT, and therefore needs no port. It announces $NODE and $VERSION there. After
// SIGTERM it goes on writing for $SHUTDOWN.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	shutdown, err := time.ParseDuration(os.Getenv("SHUTDOWN"))
	if err != nil {
		return err
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	failed := make(chan error, 1)
	go func() { failed <- serve() }()
	select {
	case err := <-failed:
		return err
	case <-stop:
		time.Sleep(shutdown)
		return nil
	}
}

func serve() error {
	container, err := os.Hostname()
	if err != nil {
		return err
	}
	rows, err := os.OpenFile("/data/rows", os.O_CREATE|os.O_APPEND|os.O_WRONLY|os.O_SYNC, 0o644)
	if err != nil {
		return err
	}
	client, err := net.Dial("tcp", os.Getenv("CLIENT"))
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(client, container, os.Getenv("NODE"), os.Getenv("VERSION")); err != nil {
		return err
	}
	requests := bufio.NewScanner(client)
	for requests.Scan() {
		if _, err := fmt.Fprintln(rows, requests.Text(), container); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(client, requests.Text()); err != nil {
			return err
		}
	}
	return errors.Join(errors.New("the client has disconnected"), requests.Err())
}
