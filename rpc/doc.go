// Package rpc provides the gRPC server and its interceptors, which run in this order:
// recover, observe, identify, authorize, route. All servers are created by NewServer.
//
// # Authorization
//
// Every method needs a tls_authorization option and a row in internal/access/featuregate; otherwise
// NewServer fails. A remote caller is identified by its verified certificate. A control
// socket caller acts as the local node. Roles are checked against both the certificate and
// the store, for every request and every message sent on a stream. There are two exceptions:
// a lagging manager accepts raft traffic from a newly promoted one, and a demoted manager
// reaches the raft handlers, which accept nothing from it but report its removal.
//
// Removing or demoting a caller, or its forwarding manager, immediately cancels the streams
// it may no longer use. They fail with PermissionDenied, or with Canceled if the handler
// was receiving. A connection closes when the client's certificate expires, and within 15
// seconds if the peer stops responding.
//
// A control socket client may name a user in the request's metadata. The Guard then applies that
// user's rights on the manager that runs the handler. A restricted user is forwarded as an anonymous
// caller with that metadata, so a leader that does not know users refuses the request.
//
// # Forwarding
//
// Followers forward Leader methods with the original caller's identity. A forwarded
// identity from a non-manager is rejected, or treated as anonymous for public methods.
// Local methods cannot be forwarded. Responses and stream messages are relayed without
// decoding.
//
// A request waits up to LeaderWait for a leader, then fails with Unavailable. It is retried
// only if it had no effect, and is served locally if this manager becomes the leader. A
// write whose connection fails after it was sent has an unknown outcome. After a leader
// change, calls to the old leader are canceled: unary calls within LeaderWait, streams
// within two seconds.
//
// # Errors and shutdown
//
// Handlers return model errors, which are mapped to gRPC codes, or gRPC statuses. A panic
// fails only its own request. Closing a Gate drains requests and cancels streams within two
// seconds. Stop waits for all handlers.
package rpc
