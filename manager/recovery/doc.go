// Package recovery implements skep.v1.Recovery, which renews a node certificate that has expired
// or, because of clock skew, is not yet valid.
//
// The caller cannot authenticate with TLS. Instead it signs its request with the key of the
// certificate stored for the node, so a backup from before the last renewal does not qualify. The
// node's ID and role do not change. Unknown nodes, removed nodes and wrong keys all get the same
// error. A certificate that expired 90 or more days ago is not renewed.
//
// If the stored certificate is valid, the node failed to save it, and it is returned again. This
// grants nothing new, since the key's holder could renew it normally.
//
// The server only stores the request; manager/issuer signs it. Requests are rate-limited per
// source address.
package recovery
