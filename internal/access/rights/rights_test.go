package rights_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
)

func deploy(g *skep.Grants) *skep.Rights {
	return &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop"}, Grants: g}
}

func TestCheckRights(t *testing.T) {
	t.Parallel()
	tests := []struct {
		rights *skep.Rights
		want   string // part of the error
	}{
		{&skep.Rights{Role: skep.Rights_ADMIN, Grants: &skep.Grants{}}, ""},
		{deploy(&skep.Grants{Binds: []string{"/a:ro", "/a/b", "/ab"}, Ports: []string{"80", "1-9/udp"}}), ""},
		{nil, "the role must be"},
		{&skep.Rights{Role: 9}, "the role must be"},
		{&skep.Rights{Role: skep.Rights_READ, Stacks: []string{"shop"}}, "takes no stacks"},
		{&skep.Rights{Role: skep.Rights_READ, Grants: &skep.Grants{Exec: true}}, "takes no stacks or grants"},
		{&skep.Rights{Role: skep.Rights_DEPLOY}, "at least one stack"},
		{&skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop-*"}}, "invalid stack name"},
		{deploy(&skep.Grants{Networks: []string{""}}), "is empty"},
		{deploy(&skep.Grants{Networks: []string{strings.Repeat("n", 5000)}}), "limited to"},
		{deploy(&skep.Grants{Registries: []string{"docker.io/team", "localhost:5000"}}), ""},
		{deploy(&skep.Grants{Registries: []string{"team"}}), "invalid registry"},
		{deploy(&skep.Grants{Registries: []string{"https://registry.example.com"}}), "invalid registry"},
		{deploy(&skep.Grants{Ports: []string{"0"}}), "invalid port"},
		{deploy(&skep.Grants{Ports: []string{"90-80"}}), "invalid port"},
		{deploy(&skep.Grants{Ports: []string{"80/http"}}), "invalid port"},
		{deploy(&skep.Grants{Ports: []string{"65536"}}), "invalid port"},
		{deploy(&skep.Grants{Volumes: []string{"uploads", "db-{{.Task.Slot}}"}, Capabilities: []string{"cap_ipc_lock"}}), ""},
		{deploy(&skep.Grants{Volumes: []string{"db-{{.Node.Hostname}}"}}), "invalid volume"},
		{deploy(&skep.Grants{Volumes: []string{"uploads:ro"}}), "invalid volume"},
		{deploy(&skep.Grants{Capabilities: []string{"NETADMIN"}}), "unknown capability"},
		{deploy(&skep.Grants{Binds: []string{"/a\nb"}}), "control character"},
		{deploy(&skep.Grants{Binds: []string{"srv"}}), "invalid bind"},
		{deploy(&skep.Grants{Binds: []string{"/srv/../etc"}}), "invalid bind"},
		{deploy(&skep.Grants{Binds: []string{"/srv:rw"}}), "invalid bind"},
		{deploy(&skep.Grants{Binds: []string{"/srv/{{.Task.Slot}}"}}), "invalid bind"},
		{deploy(&skep.Grants{Binds: []string{"/srv", "/srv/a:ro"}}), "inside the writable"},
	}
	for _, test := range tests {
		err := rights.Check(test.rights)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.100v: got %v, want %q", test.rights, err, test.want)
		}
	}
}

func TestGrantsCoverOnlyWhatTheyName(t *testing.T) {
	t.Parallel()
	g := &skep.Grants{Binds: []string{"/srv/shop", "/etc/ssl:ro"}, Ports: []string{"443", "8000-8010", "53/udp"}}
	for source, want := range map[string]bool{
		"/srv/shop": true, "/srv/shop/": true,
		"/srv/shop/a": false, "/srv/shop/a/..": false, "/srv/shop2": false, "/etc/ssl": false, "/etc/ssl:ro": false,
	} {
		if rights.MayBind(g, source, false) != want {
			t.Errorf("writable bind of %s: want %t", source, want)
		}
	}
	if !rights.MayBind(g, "/etc/ssl", true) {
		t.Error("the read-only grant does not cover a read-only mount")
	}
	for number, want := range map[uint32]bool{443: true, 8000: true, 8010: true, 0: false, 53: false, 8011: false} {
		if rights.MayPublish(g, &api.PortConfig{PublishedPort: number}) != want {
			t.Errorf("port %d/tcp: want %t", number, want)
		}
	}
	if !rights.MayPublish(g, &api.PortConfig{PublishedPort: 53, Protocol: api.PortConfig_UDP}) {
		t.Error("53/udp is not covered")
	}
}
