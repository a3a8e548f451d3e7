package command

import (
	"fmt"
	"testing"
)

func TestTargetPrecedence(t *testing.T) {
	t.Parallel()
	flags := TargetFlags{Socket: "flag.sock", Servers: []string{"ssh://flag"}, Context: "flag"}
	env := map[string]string{"SWARM_SOCKET": "env.sock", "SWARM_HOST": "ssh://a, ssh://b", "SWARM_CONTEXT": "env"}
	file := &ContextFile{Current: "current"}
	for _, name := range []string{"flag", "env", "current"} {
		file.Contexts = append(file.Contexts, StoredContext{Name: name, Servers: []string{"ssh://context-" + name}})
	}
	for _, step := range []struct {
		want  string
		unset func()
	}{
		{"[flag.sock]", func() { flags.Socket = "" }},
		{"[ssh://flag]", func() { flags.Servers = nil }},
		{"[ssh://context-flag]", func() { flags.Context = "" }},
		{"[env.sock]", func() { delete(env, "SWARM_SOCKET") }},
		{"[ssh://a ssh://b]", func() { delete(env, "SWARM_HOST") }},
		{"[ssh://context-env]", func() { delete(env, "SWARM_CONTEXT") }},
		{"[ssh://context-current]", func() {}},
	} {
		got, err := flags.Resolve(func(name string) string { return env[name] },
			func() (*ContextFile, error) { return file, nil })
		if err != nil || fmt.Sprint(got.Servers) != step.want {
			t.Errorf("got %v, %v, want %s", got.Servers, err, step.want)
		}
		step.unset()
	}
}
