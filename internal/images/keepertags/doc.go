// Package keepertags tags the images that the swarm names by digest, so that the engine keeps them and can start their
// tasks without a registry.
package keepertags
