// Package networkdb contains the subset of Docker's network gossip messages that a gossip seed
// needs.
package networkdb
