// Package testcluster runs whole swarms inside a testing/synctest bubble. Managers and workers run
// node.Run on machines with an in-memory network, disk and executor.
//
// A test initializes a swarm, joins nodes, sends requests to their sockets and injects faults: Kill,
// CutPower and Pause for processes, Image and Restore for disks, Partition and Net for the network,
// and SetClock for wall clocks. Writers generate load and record its history. When the test function
// returns, Run checks the invariants (see invariants.go), stops everything and detects leaks. A failed
// test prints its seed and event log.
//
// SKEP_SEED=N runs each test with only that seed. SKEP_SEEDS=N multiplies the number of seeds, which
// is one under the race detector, by N.
//
// The seed determines network delays, disk contents after a power loss and Cluster.Rand. It does not
// control goroutine scheduling, IDs, keys or election timeouts, which the raft library draws from
// crypto/rand. A seed therefore repeats a test's choices, but not its run: keep the event log of a failure.
//
// The limits of Await and Writers.Next exclude the time that split votes cost. See package election.
package testcluster
