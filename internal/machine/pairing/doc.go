// Package pairing has no code. Package pairingserver creates and maintains pairs on the leader, and package pairingnode keeps
// a machine's engine joined and paired. What a pair is, and its stored record, are in internal/state/pair.
package pairing
