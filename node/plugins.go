package node

import (
	"cmp"
	"os"

	"github.com/moby/moby/client"
)

// pluginEngine returns the address of the engine whose managed plugins a manager uses, or "".
func (c Config) pluginEngine() string {
	if c.Engine != "" {
		return "unix://" + c.Engine
	}
	return c.executorEngine()
}

// executorEngine returns the address of the engine that the docker executor uses, or "". The
// agent ignores a paired engine's plugins, because that engine mounts its own volumes.
func (c Config) executorEngine() string {
	if c.Executor != executorDocker {
		return ""
	}
	return cmp.Or(os.Getenv(client.EnvOverrideHost), client.DefaultDockerHost)
}
