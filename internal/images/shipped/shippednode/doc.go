// Package shippednode serves shipped images to a node's own engine, as a read-only registry.
//
// It stores nothing, and streams each blob from the first manager that has it. A login is the digest and the token
// of one image. The dispatcher sends it with the task and the manager checks it, so the other users of a node can
// read nothing.
//
// One port serves both plain HTTP and TLS, so pulls do not depend on the engine's insecure-registries. The engine
// gets the certificate as a file. The key stays in swarmd's state directory.
package shippednode
