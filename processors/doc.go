// Package processors knows how many processors this process may use, and how soon it takes them from
// system calls.
//
// How many it uses at a moment, which is what runtime.GOMAXPROCS tells, can be fewer: a calm swarmd has
// one (docs/adr/0013-processors.md). Whoever sizes something by their number takes All.
package processors

import "runtime"

var all = runtime.GOMAXPROCS(0)

// All returns the number that Go found when the program started: at least 1, within the quota of its container.
func All() int { return all }
