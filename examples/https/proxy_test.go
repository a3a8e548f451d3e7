package https_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"skep/examples/https"
)

func TestExamplesAreWhatProxyInitWrites(t *testing.T) {
	t.Parallel()
	for path, options := range map[string]https.Options{"proxy/compose.yaml": {}, "tunnel/compose.yaml": {Tunnel: true}} {
		example, err := os.ReadFile(path)
		if err != nil || string(example) != options.File() {
			t.Errorf("%s differs from proxy.yaml.tmpl (%v), which gives:\n%s", path, err, options.File())
		}
	}
}

func TestEachVariantIsRecognizedUntilItIsEdited(t *testing.T) {
	t.Parallel()
	const authority = "https://ca.test/directory"
	for _, want := range []https.Options{
		{ACMEServer: authority},
		{Tunnel: true},
		{ExternalNetwork: true, ACMEServer: authority},
		{DNS: "cloudflare", ACMEServer: authority},
		{Tunnel: true, DNS: "route53", ACMEServer: authority},
	} {
		if got, unedited := https.OptionsOf(want.File()); got != want || !unedited {
			t.Errorf("got %+v and %t, want %+v", got, unedited, want)
		}
		if got, unedited := https.OptionsOf(want.File() + "# mine\n"); got != want || unedited {
			t.Errorf("after an edit, got %+v and %t, want %+v", got, unedited, want)
		}
	}
}

func TestTunnelRemovesEachSpellingOfAHeader(t *testing.T) {
	t.Parallel()
	removed := map[string]bool{}
	for _, found := range regexp.MustCompile(`([\w-]+): ""`).FindAllStringSubmatch(https.Options{Tunnel: true}.File(), -1) {
		removed[found[1]] = true
	}
	if !removed["X-Forwarded-User"] || !removed["X_Forwarded_For"] || removed["X-Forwarded-For"] || removed["X-Forwarded-Proto"] {
		t.Errorf("got %v", removed)
	}
	for name := range removed {
		for i, c := range name {
			if alias := name[:i] + "_" + name[i+1:]; c == '-' && !removed[alias] {
				t.Errorf("%s is removed, but %s is not", name, alias)
			}
		}
	}
}

func TestLoginRecipeRemovesEachSpellingOfItsHeaders(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/https.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(guide), "forwardauth.authResponseHeadersRegex=")
	pattern, _, _ := strings.Cut(rest, "\n")
	for header, want := range map[string]bool{
		"X-Auth-Request-User": true, "X_auth_request_user": true, "X.auth-Request.user": true, "X-Auth-Request-Email": true, "Api_key": false,
	} {
		if got := regexp.MustCompile(pattern).MatchString(header); got != want {
			t.Errorf("%q matches %s: %t", pattern, header, got)
		}
	}
}
