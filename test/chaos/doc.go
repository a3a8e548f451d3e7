// Package chaos injects faults into a swarm of real processes: three managers
// and two workers, each in its own network namespace.
//
// While 64 clients write through all managers, the leader is repeatedly killed,
// suspended or partitioned. The tests verify that writes resume, that every
// manager has every acknowledged write, that the history is linearizable, and
// that no task restarted. Recovery times are reported but not asserted.
//
// `make chaos` runs 50 rounds of each fault and `make chaos-short` runs 3;
// CHAOS_ROUNDS overrides both. They need root, ip and nft. Namespace names include
// the process ID, so runs do not collide. A failed run keeps the nodes' logs and
// prints their directory.
package chaos
