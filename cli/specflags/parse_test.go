package specflags

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/cli/command"
)

func TestParsePorts(t *testing.T) {
	t.Parallel()
	check := func(parse func(string) ([]*api.PortConfig, error), cases map[string]string) {
		for in, want := range cases {
			ports, err := parse(in)
			var got []string
			for _, p := range ports {
				got = append(got, strings.TrimSpace(fmt.Sprintln(portKey(p), p.PublishMode, p.Name)))
			}
			if strings.Join(got, ", ") != want || (err != nil) != (want == "") {
				t.Errorf("%q: got %q, %v; want %q", in, got, err, want)
			}
		}
	}
	check(parsePublish, map[string]string{
		"80":                               "0:80/tcp HOST",
		"8080:80":                          "8080:80/tcp HOST",
		"0:53/UDP":                         "0:53/udp HOST",
		"8080:80/sctp,mode=ingress":        "8080:80/sctp INGRESS",
		"published=8080,target=80":         "8080:80/tcp INGRESS",
		"mode=host,target=53,protocol=udp": "0:53/udp HOST",
		"8000-8001:80-81":                  "8000:80/tcp HOST, 8001:81/tcp HOST",
		"8000-8001:80":                     "8000:80/tcp HOST, 8001:80/tcp HOST",
		"target=80-81":                     "0:80/tcp INGRESS, 0:81/tcp INGRESS",
	})
	for _, invalid := range []string{"", "65536", "a:80", "80/http", "81-80", "0-1:80", "8000:80-81", "1-3:80-81", "127.0.0.1:80:80", "published=80", "target=80,target=81", "80,target=81", "80,mode=mesh"} {
		check(parsePublish, map[string]string{invalid: ""})
	}
	check(parseNamedPort, map[string]string{
		"web:80":              "0:80/tcp HOST web",
		"dns:53/udp:5353/udp": "5353:53/udp HOST dns",
		"web:80,mode=ingress": "0:80/tcp INGRESS web",
		"dns:53:5353/udp":     "5353:53/udp HOST dns",
		"dns:53/tcp:5353/udp": "",
		"80":                  "",
		"web:x":               "",
	})
}

func FuzzFlagParsers(f *testing.F) {
	for _, seed := range []string{"8080:80/tcp", "web:80:8080", "512m", "nofile=1:2", "/tmp:size=1m,mode=700,ro", "gpu=2", "a:b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, in string) {
		if p, err := parsePublish(in); err == nil && p[len(p)-1].TargetPort > 65535 {
			t.Errorf("%q became port %d", in, p[len(p)-1].TargetPort)
		}
		if n, err := command.ParseBytes(in); err == nil && n < 0 {
			t.Errorf("%q became %d bytes", in, n)
		}
		if n, err := command.ParseCPUs(in); err == nil && n < 0 {
			t.Errorf("%q became %d billionths of a CPU", in, n)
		}
		if u, err := parseUlimit(in); err == nil && u.Name == "" {
			t.Errorf("%q became a limit without a name", in)
		}
		if g, err := parseGenericResource(in); err == nil && g.GetDiscreteResourceSpec().GetKind() == "" {
			t.Errorf("%q became a resource without a kind", in)
		}
		if m, err := parseTmpfs(in); err == nil && m.Type != api.Mount_TMPFS {
			t.Errorf("%q became a mount of type %s", in, m.Type)
		}
	})
}

func TestParseFileRef(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		in   string
		want fileRef // no name means an error
	}{
		{"password", fileRef{name: "password"}},
		{"password:tls/key.pem", fileRef{name: "password", target: "tls/key.pem"}},
		{"password:key,mode=0440,uid=1000,gid=www", fileRef{name: "password", target: "key", mode: 0o440, uid: "1000", gid: "www"}},
		{"password,uid=,gid=", fileRef{name: "password"}},
		{"password,mode=0999", fileRef{}},
		{"password,mode=1777", fileRef{}},
		{"password,owner=me", fileRef{}},
		{"password,", fileRef{}},
		{"source=password,target=/etc/a:b,mode=0400,uid=7", fileRef{name: "password", target: "/etc/a:b", mode: 0o400, uid: "7"}},
		{`"target=a,b",src=password`, fileRef{name: "password", target: "a,b"}},
		{"target=key", fileRef{}},
		{"password,mode=0", fileRef{}},
	} {
		got, err := parseFileRef(c.in)
		refused := c.want.name == ""
		if refused != (err != nil) || !refused && got != c.want {
			t.Errorf("%q: got %+v, %v; want %+v", c.in, got, err, c.want)
		}
	}
}
