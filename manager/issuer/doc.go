// Package issuer signs node certificates.
//
// It handles accepted nodes whose certificate is PENDING, and nodes in state RENEW. (ROTATE
// asks the node itself to renew.) It writes the chain and ISSUED, or FAILED and the reason
// if the request is invalid. Signing runs as a loop effect outside any lock, with at most
// one local signature per processor. Transient failures, such as a missing key, are
// retried.
package issuer
