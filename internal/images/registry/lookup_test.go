package registry

import (
	"context"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"

	"skep/internal/testing/fakeregistry"
)

func named(t *testing.T, image string) reference.Named {
	t.Helper()
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		t.Fatal(err)
	}
	return name
}

func TestOnlyANewDigestCostsAPull(t *testing.T) {
	t.Parallel()
	r := fakeregistry.New(t, fakeregistry.Behavior{})
	var c Client
	for i, step := range []struct {
		behavior         fakeregistry.Behavior
		known            string
		pulls, platforms int
	}{
		{fakeregistry.Behavior{}, fakeregistry.Digest(0), 0, 0},
		{fakeregistry.Behavior{Build: 1}, fakeregistry.Digest(0), 1, 1},
		{fakeregistry.Behavior{Build: 1}, "", 1, 1},
		{fakeregistry.Behavior{Build: 2, RejectsHead: true}, "", 2, 1},
	} {
		r.Set(step.behavior)
		got, err := c.Resolve(t.Context(), named(t, r.Host+"/app"), Login{}, step.known)
		pulls, _ := r.Counts()
		if got.GetDigest() != fakeregistry.Digest(step.behavior.Build) || len(got.Platforms) != step.platforms || pulls != step.pulls {
			t.Errorf("step %d: got %v, %v after %d pulls", i, got, err, pulls)
		}
	}
	r.Set(fakeregistry.Behavior{Status: http.StatusTooManyRequests})
	_, before := r.Counts()
	_, err := c.Resolve(t.Context(), named(t, r.Host+"/app"), Login{}, "")
	if _, after := r.Counts(); err == nil || Unreachable(err) || after != before+1 {
		t.Errorf("a rate limit gives %v after %d requests", err, after-before)
	}
}

func TestMirrorsComeFirstAndGetNoLogin(t *testing.T) {
	t.Parallel()
	private := fakeregistry.New(t, fakeregistry.Behavior{Password: "hub", Build: 1})
	open := fakeregistry.New(t, fakeregistry.Behavior{Build: 2})
	c := Client{Settings: func(context.Context) Settings {
		return Settings{Mirrors: []string{"http://" + private.Host + "/", "http://" + open.Host + "/"}}
	}}
	login := Login{Username: "u", Password: "hub"}
	if got, err := c.Resolve(t.Context(), named(t, "web"), login, ""); got.GetDigest() != fakeregistry.Digest(2) {
		t.Errorf("an image of Docker Hub: got %v, %v", got, err)
	}
	if got, err := c.Resolve(t.Context(), named(t, private.Host+"/web"), login, ""); got.GetDigest() != fakeregistry.Digest(1) {
		t.Errorf("an image of another registry: got %v, %v", got, err)
	}
}

func TestInsecureRegistries(t *testing.T) {
	t.Parallel()
	s := Settings{
		InsecureRegistryCIDRs: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")},
		IndexConfigs:          map[string]*registry.IndexInfo{"a.example:5000": {}, Hub: {Secure: true}},
	}
	for host, want := range map[string]bool{
		"a.example:5000": true, "192.0.2.7:5000": true, "localhost:1": true, "[::1]:1": true, Hub: false, "198.51.100.1": false,
	} {
		if got := s.endpoint(t.Context(), host).insecure; got != want {
			t.Errorf("%s is insecure: %t, want %t", host, got, want)
		}
	}
}

func TestRegistryIsInsecureOnlyIfAllItsAddressesAre(t *testing.T) {
	t.Parallel()
	s := Settings{InsecureRegistryCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("192.0.2.0/24")}}
	for list, want := range map[string]bool{
		"127.0.0.1": true, "127.0.0.1 ::ffff:192.0.2.7": true,
		"127.0.0.1 198.51.100.1": false, "2001:db8::1 192.0.2.7": false, "": false,
	} {
		var addresses []netip.Addr
		for text := range strings.FieldsSeq(list) {
			addresses = append(addresses, netip.MustParseAddr(text))
		}
		if got := s.endpointAt("registry", addresses).insecure; got != want {
			t.Errorf("a registry with the addresses %q is insecure: %t, want %t", list, got, want)
		}
	}
}

func TestOnlyAStrictEngineIsAskedAboutAPartlyInsecureRegistry(t *testing.T) {
	t.Parallel()
	c := &Client{Engine: "unix:///unused"}
	for version, want := range map[string]bool{"26.1.5+dfsg1": false, "29.8.1": false, "dev": false, "29.8.2": true, "29.10.0": true} {
		s := Settings{Version: version}
		if got := c.mayAskEngine(s, endpoint{partlyInsecure: true}); got != want || !c.mayAskEngine(s, endpoint{}) {
			t.Errorf("Docker %s is asked: %t, want %t, and about any other registry", version, got, want)
		}
	}
}
