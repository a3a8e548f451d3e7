package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"
)

// convert is idle for a time, during which /data/state says "half", and then serves. It refuses half-converted data.
func convert(duration string) error {
	const file = "/data/state"
	if state, _ := os.ReadFile(file); string(state) == "half" {
		return fmt.Errorf("%s is damaged", file)
	}
	if err := os.WriteFile(file, []byte("half"), 0o600); err != nil {
		return err
	}
	if err := sleep(duration); err != nil {
		return err
	}
	if err := os.WriteFile(file, []byte("done after "+duration), 0o600); err != nil {
		return err
	}
	return serve(":8080")
}

func sleep(duration string) error {
	d, err := time.ParseDuration(duration)
	time.Sleep(d)
	return err
}

// serveIfReachable answers with a status while it cannot connect to an address.
func serveIfReachable(address string, status int) error {
	http.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		if !reachable(address) {
			w.WriteHeader(status)
			return
		}
		fmt.Fprintln(w, "hello from the front")
	})
	return serve(":8080")
}

// reachable also asks Postgres for a session, because it listens while it recovers.
func reachable(address string) bool {
	conn, err := net.DialTimeout("tcp", address, 2*time.Second)
	if err != nil {
		return false
	}
	defer conn.Close()
	if !strings.HasSuffix(address, ":5432") {
		return true
	}
	const startupMessage, authenticationRequest = "\x00\x00\x00\x13\x00\x03\x00\x00user\x00shop\x00\x00", 'R'
	fmt.Fprint(conn, startupMessage)
	reply := make([]byte, 1)
	_, err = conn.Read(reply)
	return err == nil && reply[0] == authenticationRequest
}

// serveWithLock serves once it has the lock of a file.
func serveWithLock(path string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	return serve(":8080")
}
