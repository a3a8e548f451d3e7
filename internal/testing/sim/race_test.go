//go:build race

package sim_test

// defaultSeeds is lower because the race detector is about ten times slower.
const defaultSeeds = 5
