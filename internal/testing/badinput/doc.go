// Package badinput tests gRPC servers with missing, invalid and oversized fields. Each request must
// succeed or fail with an acceptable error. The server must not panic, and a failed request must not
// change its state.
//
// Requests are generated from protobuf descriptors. Mutants changes one field at a time, so that the
// otherwise valid request gets deep into the handler. Try sends mutants to every unary method of a
// service. Fill populates every field of a message.
package badinput
