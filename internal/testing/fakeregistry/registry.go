package fakeregistry

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Registry serves the same image, for linux/amd64, under every name.
type Registry struct {
	// Host is the registry's address.
	Host string

	mu       sync.Mutex
	behavior Behavior
	pulls    int
	requests int
}

// Behavior says how a Registry responds.
type Behavior struct {
	// Password, if set, is required of every user.
	Password string
	// Status, if set, is the response to every request.
	Status int
	// RejectsHead makes HEAD requests fail.
	RejectsHead bool
	// Build distinguishes the contents of the image.
	Build int
}

// New starts a registry that runs until the test ends. Call it outside of a synctest bubble.
func New(t testing.TB, b Behavior) *Registry {
	r := &Registry{behavior: b}
	server := httptest.NewServer(http.HandlerFunc(r.serve))
	t.Cleanup(server.Close)
	r.Host = server.Listener.Addr().String()
	return r
}

// Set changes the registry's behavior.
func (r *Registry) Set(b Behavior) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.behavior = b
}

// Counts returns the number of manifest downloads, which Docker Hub limits, and of all requests.
func (r *Registry) Counts() (pulls, requests int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pulls, r.requests
}

// Digest returns the digest of a build.
func Digest(build int) string { return digest.FromString(index(build)).String() }

func index(build int) string {
	return fmt.Sprintf(`{"manifests":[{"size":%d,"platform":{"os":"linux","architecture":"amd64"}}]}`, build)
}

func (r *Registry) serve(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests++
	b := r.behavior
	switch _, password, _ := request.BasicAuth(); {
	case b.Status != 0:
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(b.Status)
	case password != b.Password:
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
	case b.RejectsHead && request.Method == http.MethodHead:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case strings.Contains(request.URL.Path, "/manifests/"):
		if request.Method == http.MethodGet {
			r.pulls++
		}
		w.Header().Set("Content-Type", ocispec.MediaTypeImageIndex)
		w.Header().Set("Docker-Content-Digest", Digest(b.Build))
		fmt.Fprint(w, index(b.Build))
	}
}
