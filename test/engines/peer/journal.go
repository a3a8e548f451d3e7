package main

import (
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// keepJournal serves, and appends to /data/journal when it starts, when it finds another writer there, and when it has
// shut down. Like a database, it takes some time for that and then exits with 0.
func keepJournal(shutdown string) error {
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM)
	journal, err := os.OpenFile("/data/journal", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer journal.Close()
	entry := "start"
	if syscall.Flock(int(journal.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		entry = "overlap"
	}
	fmt.Fprintln(journal, entry)
	fmt.Println("keeps a journal")
	failed := make(chan error, 1)
	go func() {
		server := http.Server{Addr: ":8080", Handler: http.HandlerFunc(showVersion), ReadHeaderTimeout: 5 * time.Second}
		failed <- server.ListenAndServe()
	}()
	select {
	case err := <-failed:
		return err
	case <-end:
	}
	if err := sleep(shutdown); err != nil {
		return err
	}
	_, err = fmt.Fprintln(journal, "stop")
	return err
}

// finishOnce creates a file and exits with 0. If the file exists, it serves instead, so that a second run lasts.
func finishOnce(path string) error {
	if exists(path) {
		return serve(":8080")
	}
	return os.WriteFile(path, nil, 0o600)
}
