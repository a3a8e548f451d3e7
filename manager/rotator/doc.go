// Package rotator reconciles node roles, network keys and the root CA.
//
// # Roles
//
// The operator sets Node.spec.desired_role, and this package reconciles raft membership and
// Node.role. The node then renews its certificate, and starts or stops its manager.
//
// Promotion is immediate. A demoted manager becomes a worker only after leaving raft. If
// that would break quorum, the demotion waits and the node's status explains why. A demoted
// leader first transfers leadership. Raft members that are not managers are evicted at the
// start of a term and every 30 seconds. Raft is changed only by effects, which recheck the
// desired state first.
//
// # Network keys
//
// The gossip and IPsec subsystems have three keys each. Every period, the oldest key of
// each is replaced; Docker Engines can follow only one such step at a time. A Resource of
// kind state.NetworkKeysKind records when that last happened.
//
// # Root CA
//
// During a rotation, a batch of nodes is asked to renew every second. Once every node
// reports a certificate from the new root, that root is installed with new join tokens. A
// node that is down blocks the rotation until it returns or is removed, because it would be
// locked out.
//
// All three loops are level-triggered, so a new leader continues without redundant writes.
package rotator
