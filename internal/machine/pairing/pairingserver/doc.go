// Package pairingserver creates and maintains pairs on the leader. Package pair describes
// what a pair is.
//
// Server implements skep.v1.Pairing. A swarmd can only change its own pairing, and must
// prove each time that it can read the engine's API. An engine gains the placement role
// and the socket of a manager only through such a proof from a manager, so a promotion
// verifies the pairing again. Loop takes both away when the swarmd is demoted.
// A manager that was restored on a worker's machine adopts that engine first, and proves it afterwards.
//
// A transaction that changes an engine's socket redirect also stops the tasks that
// mount the socket, and the orchestrator replaces them.
package pairingserver
