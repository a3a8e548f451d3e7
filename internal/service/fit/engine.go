package fit

import (
	"iter"

	"skep/api"
	"skep/model"
)

// NoEngine is the reason to report when [LacksEngine] is true. Every other obstacle follows from it
// or does not matter yet.
const NoEngine = "no node runs containers: start swarmd with --engine"

// LacksEngine reports whether runtime is that of containers, and there are nodes but none has it.
func LacksEngine(runtime string, nodes iter.Seq[*api.Node]) bool {
	if runtime != model.RuntimeContainer {
		return false
	}
	found := false
	for n := range nodes {
		if model.HasRuntime(n, runtime) {
			return false
		}
		found = true
	}
	return found
}
