package cli

import (
	"fmt"
	"testing"
)

func TestTargetPrecedence(t *testing.T) {
	t.Parallel()
	flags := targetFlags{socket: "flag.sock", servers: []string{"ssh://flag"}, context: "flag"}
	env := map[string]string{"SWARM_SOCKET": "env.sock", "SWARM_HOST": "ssh://a, ssh://b", "SWARM_CONTEXT": "env"}
	file := &contextFile{Current: "current"}
	for _, name := range []string{"flag", "env", "current"} {
		file.Contexts = append(file.Contexts, storedContext{Name: name, Servers: []string{"ssh://context-" + name}})
	}
	for _, step := range []struct {
		want  string
		unset func()
	}{
		{"[flag.sock]", func() { flags.socket = "" }},
		{"[ssh://flag]", func() { flags.servers = nil }},
		{"[ssh://context-flag]", func() { flags.context = "" }},
		{"[env.sock]", func() { delete(env, "SWARM_SOCKET") }},
		{"[ssh://a ssh://b]", func() { delete(env, "SWARM_HOST") }},
		{"[ssh://context-env]", func() { delete(env, "SWARM_CONTEXT") }},
		{"[ssh://context-current]", func() {}},
	} {
		got, err := flags.resolve(func(name string) string { return env[name] },
			func() (*contextFile, error) { return file, nil })
		if err != nil || fmt.Sprint(got.servers) != step.want {
			t.Errorf("got %v, %v, want %s", got.servers, err, step.want)
		}
		step.unset()
	}
}
