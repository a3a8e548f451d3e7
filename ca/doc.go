// Package ca manages node identity: root and node certificates, join tokens, key files and
// TLS credentials.
//
// A cluster has one Root. Its key is stored only in the cluster object and is used through
// a Signer. A node certificate has the cluster ID as its organization (O), the role as its
// organizational unit (OU) and the node ID as its common name (CN).
//
// Identity holds a node's current certificate and root. Renewer keeps it valid, and new
// handshakes pick up each replacement.
//
// Files stores the identity so that a crash leaves either the old or the new one. The key
// for the next certificate is written before the certificate is requested. With autolock,
// the unlock key (the KEK) encrypts the node key as PKCS#8 with PBES2, and the raft keys
// (DEKs) with secretbox. After a crash during a KEK change, exactly one of the two KEKs
// opens the file and no raft key is lost.
//
// Tokens and keys come from crypto/rand and print as "[secret]".
package ca
