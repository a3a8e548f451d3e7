package rights_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/access/rights"
)

// parseRights reads a text such as "deploy stack=shop port=80 exec". An empty one is nil.
func parseRights(text string) *skep.Rights {
	if text == "" {
		return nil
	}
	words := strings.Fields(text)
	r := &skep.Rights{Role: skep.Rights_Role(skep.Rights_Role_value[strings.ToUpper(words[0])]), Grants: &skep.Grants{}}
	for _, word := range words[1:] {
		switch kind, value, _ := strings.Cut(word, "="); rights.GrantKind(kind) {
		case rights.ExecGrant:
			r.Grants.Exec = true
		case rights.DockerAPIGrant:
			r.Grants.DockerApi = true
		default:
			list := rights.GrantKind(kind).List(r)
			*list = append(*list, value)
		}
	}
	return r
}

func TestCommonRights(t *testing.T) {
	t.Parallel()
	const shop = "deploy stack=shop "
	for _, c := range []struct{ a, b, want string }{
		{"admin", "admin", "admin"},
		{"admin", "read", "read"},
		{"read", "read", "read"},
		{"admin", shop + "exec", shop + "exec"},
		{"read", shop, ""},
		{shop, "deploy stack=blog", ""},
		{shop + "stack=blog", shop + "stack=wiki", shop},
		{shop + "exec docker-api", shop + "docker-api network=proxy", shop + "docker-api"},
		{shop + "exec volume=aa volume=bb", shop + "exec volume=bb volume=cc", shop + "exec volume=bb"},
		{shop + "bind=/a bind=/b:ro", shop + "bind=/a:ro bind=/c", shop + "bind=/a:ro"},
		{shop + "port=8000-8010 port=53", shop + "port=8005 port=53/udp", shop + "port=8005"},
		{shop + "registry=r.example.com exec", shop + "registry=r.example.com/shop", shop + "registry=r.example.com/shop"},
		{shop + "registry=r.example.com/shop", shop + "registry=r.example.com/shopping", shop},
		{shop + "cap=ALL", shop + "cap=NET_ADMIN", shop + "cap=NET_ADMIN"},
	} {
		a, b, want := parseRights(c.a), parseRights(c.b), parseRights(c.want)
		for _, got := range []*skep.Rights{rights.Common(a, b), rights.Common(b, a)} {
			if !proto.Equal(got, want) {
				t.Errorf("%q and %q have %v in common, want %q", c.a, c.b, got, c.want)
			}
		}
	}
}
