// Package cli assembles swarmctl from the packages below it, and adds the help pages and the completion.
//
// Each package whose name ends in "cmd" has a group of commands. They share the packages command and output.
// A test that runs swarmctl against a swarm is in this package, because it needs commands of several groups.
//
// swarmctl stores only the user's contexts, and a record of the images that "up --prepare" has built.
package cli
