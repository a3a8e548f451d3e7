package node

// pluginEngine returns the address of the engine whose managed plugins a manager uses, or "".
// The agent ignores those plugins, because the paired engine mounts its own volumes.
func (c Config) pluginEngine() string {
	if c.Engine == "" {
		return ""
	}
	return "unix://" + c.Engine
}
