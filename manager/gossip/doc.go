// Package gossip lets the Docker Engines of a swarm discover each other.
//
// Engines exchange container addresses by gossip on port 7946. They join the gossip
// cluster through the managers' addresses, so a manager without a local engine must run
// a Seed. Otherwise containers only reach containers on the same node.
//
// # Guarantees
//
//   - A Seed joins no overlay network and stores no container addresses. It relays
//     which engine is on which network, so that a new engine is found immediately
//     rather than after a minute.
//   - Traffic is encrypted with the swarm's gossip keys, and SetKeys follows their
//     rotation.
//   - A failed Seed only affects engines that have yet to join. Run retries until its
//     context is canceled, unless it yields the port to a local engine (Config.Engines).
//
// CheckEncryption tests whether the kernel supports encrypted overlay networks, which
// engines do not report.
//
// All methods are safe for concurrent use.
package gossip
