package vaulttest

import (
	"encoding/json"
	"net"
	"net/http"
	"time"
)

// Question says which secret is wanted, and for whom.
type Question struct {
	SecretName, ServiceName, TaskName string
	SecretLabels                      map[string]string
}

// Answer has the value of a secret, or why there is none.
type Answer struct {
	Value []byte
	// DoNotReuse says that the value is for this task alone.
	DoNotReuse bool
	Err        string
}

// Serve answers managers until listener is closed.
func Serve(listener net.Listener, answer func(Question) Answer) error {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /Plugin.Activate", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"Implements": ["secretprovider"]}`)) // who asked may have gone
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
