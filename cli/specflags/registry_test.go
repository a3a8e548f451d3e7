package specflags

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/internal/service/describe"
	"skep/internal/stack/deploy/deployclient"
	"skep/model"
)

func TestRegistryAuth(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("DOCKER_AUTH_CONFIG", "")
	t.Setenv("PATH", dir)
	d, err := draftOf(t, "--image", "r.example/web", "--with-registry-auth")
	if err != nil || d.container().PullOptions != nil || len(d.warnings) != 1 {
		t.Errorf("without a login: got %v, warnings %q, error %v; want an anonymous pull and a warning", d.container(), d.warnings, err)
	}
	for name, content := range map[string]string{
		"docker-credential-vault": "#!/bin/sh\nread -r r; echo '{\"Username\":\"<token>\",\"Secret\":\"for '$r'\"}'\n",
		"docker-credential-empty": "#!/bin/sh\necho 'credentials not found in native keychain'; exit 1\n",
		"config.json": `{
			"auths": {
				"r.example": {"auth": "` + base64.StdEncoding.EncodeToString([]byte("me:pass:word")) + `"},
				"https://u.example/v2/": {"username": "you", "password": "p"},
				"https://index.docker.io/v1/": {"username": "hub", "password": "q"}
			},
			"credHelpers": {"s.example": "vault", "e.example": "empty", "m.example": "missing"}
		}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for image, want := range map[string]string{
		"r.example/web:1": `{"username":"me","password":"pass:word","serveraddress":"r.example"}`,
		"u.example/web":   `{"username":"you","password":"p","serveraddress":"https://u.example/v2/"}`,
		"web":             `{"username":"hub","password":"q","serveraddress":"https://index.docker.io/v1/"}`,
		"s.example/web":   `{"serveraddress":"s.example","identitytoken":"for s.example"}`,
		"t.example/web":   "",
		"e.example/web":   "",
	} {
		encoded, err := deployclient.RegistryAuth(image)
		if got, _ := base64.URLEncoding.DecodeString(encoded); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v; want %s", image, got, err, want)
		}
	}
	if _, err := deployclient.RegistryAuth("m.example/web"); err == nil || !strings.Contains(err.Error(), "docker-credential-missing") {
		t.Errorf("got %v, want an error that names the missing credential helper", err)
	}
}

func TestResolveImage(t *testing.T) {
	const index = `{"manifests": [
		{"platform": {"os": "linux", "architecture": "amd64"}},
		{"platform": {"os": "unknown", "architecture": "unknown"}},
		{"platform": {"os": "linux", "architecture": "arm64", "variant": "v8"}}]}`
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(index)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user, password, _ := r.BasicAuth(); {
		case user != "me" || password != "p":
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/v2/web/manifests/latest", r.URL.Path == "/v2/web/manifests/"+digest:
			w.Header().Set("Content-Type", "application/vnd.oci.image.index.v1+json")
			w.Header().Set("Docker-Content-Digest", digest)
			fmt.Fprint(w, index)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	dir, image := t.TempDir(), server.Listener.Addr().String()+"/web"
	t.Setenv("DOCKER_CONFIG", dir)
	if err := os.WriteFile(filepath.Join(dir, "config.json"), fmt.Appendf(nil, `{"auths": {%q: {"username": "me", "password": "p"}}}`, server.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	pinned := image + ":latest@" + digest
	for flags, want := range map[string]string{
		image:                      image,
		image + " --resolve-image": pinned + " linux/amd64 linux/arm64",
		pinned + " --resolve-image --platform linux/arm64": pinned + " linux/arm64",
	} {
		d, err := draftOf(t, strings.Fields("--image "+flags)...)
		got := []string{d.container().Image}
		for _, p := range d.placement().Platforms {
			got = append(got, describe.Platform(p))
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, %v; want %s", flags, got, err, want)
		}
	}
	if _, err := draftOf(t, "--image", image+":missing", "--resolve-image"); model.KindOf(err) != model.NotFound {
		t.Errorf("got %v for a missing tag, want NotFound", err)
	}
}
