// Command swarmbench benchmarks swarm managers. It uses only the
// docker.swarmkit.v1 API, so it can drive both Skep and a stock Docker manager.
//
// Each benchmark verifies its outcome. A failed correctness check is an error;
// a slow result is not. Each figure is printed as one line of JSON on standard
// output and as text on standard error.
package main
