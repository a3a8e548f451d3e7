// Package userport serves gRPC and the Docker API to users, on one port with mutual TLS.
//
// A client that offers only HTTP/2 reaches the gRPC server, and any other the Docker API. Each request
// gets the user's rights as they are stored at that moment. When a user is removed, expires or gets
// other rights, the port closes the user's connections and so ends their streams.
//
// A connection is served only once the manager has caught up with the leader, so a manager that is cut
// off admits no user. Handshakes are limited in number, per host and in time.
//
// Its subpackages know every feature, so they stand above those: guard applies a user's rights to each request, and
// audit records the requests.
package userport
