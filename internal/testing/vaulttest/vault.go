package vaulttest

import (
	"encoding/json"
	"net"
	"net/http"
	"time"
)

// Question is a GetSecret request.
type Question struct {
	SecretName, ServiceName, TaskName string
	SecretLabels                      map[string]string
}

// Answer is a GetSecret response, with either a value or an error.
type Answer struct {
	Value []byte
	// DoNotReuse restricts the value to the requesting task.
	DoNotReuse bool
	Err        string
}

// Serve handles plugin requests until listener is closed.
func Serve(listener net.Listener, answer func(Question) Answer) error {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /Plugin.Activate", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"Implements": ["secretprovider"]}`)) // the client may have disconnected
	})
	mux.HandleFunc("POST /SecretProvider.GetSecret", func(w http.ResponseWriter, r *http.Request) {
		var asked Question
		if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		_ = json.NewEncoder(w).Encode(answer(asked))
	})
	server := http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	return server.Serve(listener)
}
