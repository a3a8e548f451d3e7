package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
)

// serveRows is a database, or a receiver of notifications.
func serveRows(address, file string) error {
	rows, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer rows.Close()
	http.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, file) })
	handle("POST /{$}", func(_ http.ResponseWriter, r *http.Request) error {
		row, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(rows, "%s\n", row)
		return err
	})
	return serve(address)
}

// serveShop is an application in front of serveRows. With ?crash, it closes the connection after storing a row.
func serveShop(database string) error {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	handle("/{$}", func(w http.ResponseWriter, r *http.Request) error {
		request, err := http.NewRequestWithContext(r.Context(), r.Method, database, r.Body)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if r.URL.Query().Has("crash") {
			panic(http.ErrAbortHandler)
		}
		_, err = io.Copy(w, response.Body)
		return err
	})
	handle("/upload", func(w http.ResponseWriter, r *http.Request) error {
		sum := sha256.New()
		if _, err := io.Copy(sum, r.Body); err != nil {
			return err
		}
		_, err := fmt.Fprintf(w, "%x\n", sum.Sum(nil))
		return err
	})
	handle("/socket", echoAfterUpgrade)
	return serve(":8080")
}

// echoAfterUpgrade needs no frames, because a proxy only copies the bytes of a WebSocket.
func echoAfterUpgrade(w http.ResponseWriter, _ *http.Request) error {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer conn.Close()
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	_, err = io.Copy(conn, buffered)
	return err
}

func handle(pattern string, handler func(http.ResponseWriter, *http.Request) error) {
	http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if err := handler(w, r); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}
