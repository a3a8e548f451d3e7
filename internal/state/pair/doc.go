// Package pair defines how a swarmd and the Docker Engine on its machine form one node.
//
// Each half has its own certificate, session and Node object. The engine is always a
// worker in the store; only the swarmd is promoted and demoted. A Record on each half
// links them. It is stored in reserved node labels, which managers of any version
// replicate, and which API clients neither see nor write.
//
// Clients see the View of a pair. It has the engine's ID, description and status, and
// the swarmd's role. Both halves carry the same user labels and availability.
//
// Only the code that creates and dissolves pairs may use a Record. All other code works
// with Machines and the IDs that clients know; internal/testing/archtest enforces this.
//
// All functions are pure and leave their arguments unmodified.
package pair
