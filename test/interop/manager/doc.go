// Package manager tests a running Skep manager with SwarmKit's libraries.
//
//   - SwarmKit's generated clients exercise the Control, Watch and Health APIs and
//     their error codes over the control socket.
//   - SwarmKit's ca package joins and renews, and its agent runs tasks on an
//     in-memory executor. These nodes use no Skep extensions.
//
// Each test starts its own swarmd on loopback with a temporary state directory.
// Tests wait for Watch or executor events instead of sleeping.
package manager
