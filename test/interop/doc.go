// Package interop tests Skep against the public SwarmKit module. The two need
// different versions of etcd's raft and cannot be linked together, so the tests
// use only Skep's .proto files and the binaries in bin/.
//
//   - contract compares descriptors and exchanges messages.
//   - built locates Skep's binaries.
//   - manager tests a running manager with SwarmKit's client and agent.
//
// Run `make interop` at the repository root to build the binaries and run the tests.
package interop
