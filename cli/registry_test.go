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
	t.Setenv("PATH", dir)
	if _, err := registryAuth("r.example/web"); err == nil || !strings.Contains(err.Error(), "docker login r.example") {
		t.Errorf("without a login: got %v, want what to do", err)
	}
	helper := "#!/bin/sh\nread -r r; echo \"{\\\"Username\\\":\\\"<token>\\\",\\\"Secret\\\":\\\"for $r\\\"}\"\n"
	if err := os.WriteFile(filepath.Join(dir, "docker-credential-vault"), []byte(helper), 0o700); err != nil {
		t.Fatal(err)
	}
	config := `{"auths":{"r.example":{"auth":"` + base64.StdEncoding.EncodeToString([]byte("me:pass:word")) + `"},"https://index.docker.io/v1/":{"auth":"?"}},"credHelpers":{"s.example":"vault"}}`
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	for image, want := range map[string]string{
		"r.example/web:1": `{"username":"me","password":"pass:word","serveraddress":"r.example"}`,
		"s.example/web":   `{"identitytoken":"for s.example","serveraddress":"s.example"}`,
		"t.example/web":   "login for t.example: there is none",
		"web":             "cannot be read; run 'docker login' again",
	} {
		got, err := registryAuth(image)
		if err != nil {
			got = err.Error()
		} else if decoded, err := base64.URLEncoding.DecodeString(got); err == nil {
			got = string(decoded)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", image, got, want)
		}
	}
}
