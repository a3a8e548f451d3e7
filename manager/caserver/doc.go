// Package caserver implements the CA and NodeCA services. It serves the root certificate,
// accepts certificate requests and reports their status.
//
// A join creates a node object, and a renewal stores a new CSR in an existing one. Package
// manager/issuer does the signing. A rejected request changes nothing.
//
// A caller with a certificate of this swarm can only renew that certificate, with the role
// in the store; any token is ignored. Other callers get the role of their join token.
// Docker Engines cannot join as managers. Tokens are compared in constant time and never
// logged.
package caserver
