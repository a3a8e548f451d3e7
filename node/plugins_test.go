package node

import "testing"

func TestPluginEngine(t *testing.T) {
	t.Setenv("DOCKER_HOST", "unix:///env.sock")
	for _, c := range []struct {
		config         Config
		manager, agent string
	}{
		{Config{Executor: executorProcess}, "", ""},
		{Config{Executor: executorDocker}, "unix:///env.sock", "unix:///env.sock"},
		{Config{Executor: executorNone, Engine: "/paired.sock"}, "unix:///paired.sock", ""},
	} {
		if manager, agent := c.config.pluginEngine(), c.config.executorEngine(); manager != c.manager || agent != c.agent {
			t.Errorf("executor %s: got %q and %q, want %q and %q", c.config.Executor, manager, agent, c.manager, c.agent)
		}
	}
}
