// Package enginereport answers the leader's request for an inventory. It lists the engine's volumes and containers, adds what
// the node remembers of Compose projects and images, and writes the stamps that the leader asks for.
package enginereport
