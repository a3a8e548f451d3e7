package cli

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
		encoded, err := registryAuth(image)
		if got, _ := base64.URLEncoding.DecodeString(encoded); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v; want %s", image, got, err, want)
		}
	}
	if _, err := registryAuth("m.example/web"); err == nil || !strings.Contains(err.Error(), "docker-credential-missing") {
		t.Errorf("got %v, want an error that names the missing credential helper", err)
	}
}
