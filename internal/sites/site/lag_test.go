package site

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/store"
)

func TestProxyLag(t *testing.T) {
	t.Parallel()
	const socket, fast = "/var/run/docker.sock", "--providers.swarm.refreshSeconds=1 --providers.providersThrottleDuration=100ms"
	type proxy struct{ args, env, mounts string }
	for name, c := range map[string]struct {
		proxies []proxy
		want    string
	}{
		"no proxy":            {nil, "20s"},
		"defaults":            {[]proxy{{mounts: socket}}, "20s"},
		"fast":                {[]proxy{{args: fast, mounts: socket}}, "4.1s"},
		"the slowest":         {[]proxy{{args: fast, mounts: socket}, {args: "--providers.swarm.refreshSeconds 5s"}}, "10s"},
		"slow":                {[]proxy{{args: "--providers.swarm.refreshSeconds=1m", mounts: socket}}, "1m5s"},
		"slow without socket": {[]proxy{{args: "--providers.swarm.refreshSeconds=1m"}}, "20s"},
		"version 2":           {[]proxy{{args: "--providers.docker.swarmModeRefreshSeconds=3"}}, "8s"},
		"environment":         {[]proxy{{env: "TRAEFIK_PROVIDERS_SWARM_REFRESHSECONDS=2"}}, "7s"},
		"ignored environment": {[]proxy{{args: "--providers.swarm", env: "TRAEFIK_PROVIDERS_SWARM_REFRESHSECONDS=2"}}, "20s"},
		"mounted file":        {[]proxy{{args: fast, mounts: "/traefik.yml"}}, "20s"},
		"named file":          {[]proxy{{args: fast + " --configFile=/options.yml"}}, "20s"},
		"invalid":             {[]proxy{{args: "--providers.swarm.refreshSeconds=-1"}}, "20s"},
	} {
		objects := []store.Object{&api.Node{Id: "node", Status: &api.NodeStatus{State: api.NodeStatus_READY}}}
		for i, p := range c.proxies {
			container := &api.ContainerSpec{Image: "traefik:v3", Args: strings.Fields(p.args), Env: strings.Fields(p.env)}
			for path := range strings.FieldsSeq(p.mounts) {
				container.Mounts = append(container.Mounts, &api.Mount{Source: path, Target: path})
			}
			id, spec := strconv.Itoa(i), &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}
			objects = append(objects, &api.Service{Id: id, Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: id}, Task: spec}}, &api.Task{
				Id: id, ServiceId: id, NodeId: "node", Spec: spec,
				DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_RUNNING},
			})
		}
		s := store.NewLocal(store.Config{Now: time.Now})
		for _, o := range objects {
			if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
				t.Fatal(err)
			}
		}
		if got := ProxyLag(s.Read()).String(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
