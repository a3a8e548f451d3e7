//go:build race

package sim_test

// usualSeeds are few, as each takes ten times as long.
const usualSeeds = 30
