package registry

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/model"
)

func TestInspectPrivateIndex(t *testing.T) {
	const index = `{"manifests":[{"platform":{"os":"linux","architecture":"amd64"}},{"platform":{"os":"linux","architecture":"arm64"}}]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case password != "right":
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/v2/app/manifests/latest":
			w.Header().Set("Content-Type", ocispec.MediaTypeImageIndex)
			fmt.Fprint(w, index)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	lookUp := func(name, password string) (registry.DistributionInspect, error) {
		image, err := reference.ParseNormalizedNamed(server.Listener.Addr().String() + "/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return new(Client).Inspect(t.Context(), image, Login{Username: "user", Password: password}, "")
	}

	got, err := lookUp("app", "right")
	if err != nil || string(got.Descriptor.Digest) != fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(index))) || len(got.Platforms) != 2 {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := lookUp("app", "wrong"); model.KindOf(err) != model.Denied {
		t.Errorf("wrong password: got %v, want Denied", err)
	}
	if _, err := lookUp("app:2", "right"); model.KindOf(err) != model.NotFound {
		t.Errorf("unknown tag: got %v, want NotFound", err)
	}
}
