package monitorcmd

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"sync/atomic"

	"skep/api/skep"
)

// DashboardRelay answers a browser with the dashboard of a manager. Every user of this machine can connect to it, so
// a request gets data only with the relay's token, which the manager never sees.
type DashboardRelay struct {
	pages     skep.DashboardPagesClient
	errorText func(error) string
	Token     string
	// OneTimePath redirects its first visitor to LoginPath. It keeps the token out of the browser's command line,
	// which other users can read.
	OneTimePath string
	visited     atomic.Bool
}

// NewDashboardRelay returns a relay with a new token and a new one-time path. errorText formats a manager's errors.
func NewDashboardRelay(pages skep.DashboardPagesClient, errorText func(error) string) *DashboardRelay {
	return &DashboardRelay{pages: pages, errorText: errorText, Token: rand.Text(), OneTimePath: "/login/" + rand.Text()}
}

// LoginPath returns the path, with the token in its fragment, at which a browser logs in.
func (d *DashboardRelay) LoginPath() string { return "/#token=" + d.Token }

// Check returns an error unless the server sends its dashboard.
func (d *DashboardRelay) Check(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := d.pages.GetPage(ctx, &skep.GetDashboardPageRequest{Host: "localhost", Target: "/"})
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

// ServeHTTP answers a browser. It accepts only GET, because the dashboard is read-only.
func (d *DashboardRelay) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		w.Header().Set("Allow", http.MethodGet)
		http.Error(w, "The dashboard is read-only.", http.StatusMethodNotAllowed)
		return
	}
	if sameSecret(r.URL.Path, d.OneTimePath) {
		if d.visited.Swap(true) {
			http.Error(w, "This link was already used. Open the one that 'swarmctl ui open' has printed.", http.StatusGone)
			return
		}
		http.Redirect(w, r, d.LoginPath(), http.StatusSeeOther)
		return
	}
	stream, err := d.pages.GetPage(r.Context(), &skep.GetDashboardPageRequest{
		Host: r.Host, Target: r.URL.RequestURI(), Accept: r.Header.Get("Accept"),
		LoggedIn: sameSecret(r.Header.Get("Authorization"), "Bearer "+d.Token),
	})
	var chunk *skep.DashboardPageChunk
	if err == nil {
		chunk, err = stream.Recv()
	}
	if err != nil {
		http.Error(w, d.errorText(err), http.StatusBadGateway)
		return
	}
	for name, value := range chunk.Headers {
		w.Header().Set(name, value)
	}
	w.WriteHeader(int(chunk.Status))
	for ; err == nil; chunk, err = stream.Recv() { // after a failure, the page reconnects and shows the error
		if _, err := w.Write(chunk.Body); err != nil || http.NewResponseController(w).Flush() != nil {
			return
		}
	}
}

func sameSecret(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
