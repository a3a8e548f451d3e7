// Package olderengine knows which settings of a service the swarm agent of an older Docker Engine silently ignores.
//
// [Adapt] gives such an engine the setting in a form that it knows, where there is one. For the others, the package
// names the engines that are too old.
package olderengine
