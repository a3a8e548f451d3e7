// Package dashboard serves a read-only web view of the swarm.
//
// Every page URL returns the same document, which holds no data. Its script requests the same path
// under /data with a bearer token, and receives the rendered page as server-sent events whenever it
// changes. The token is not a cookie, because browsers send cookies to every port of a host,
// including the ports that tasks publish.
//
// [Server] serves that on a port. [Pages] serves it on the control socket, to a swarmctl that has a token of its own.
//
// Pages are rendered from the manager's own replica, so they work without a leader, and then mark each
// state as the last known one. The health report, logs, a stack's drift and measurements need a leader.
// Nodes are measured only while a page that shows the figures is open.
//
// # Guarantees
//
//   - Templates receive view types, never stored objects, so a field appears only if it is copied.
//   - Labels, errors and logs pass through a redactor, which hides environment values and secrets.
//   - Every list is paged or cut off, and every text is clipped, so the size of a page is bounded.
//   - An open stream checks its token before each event.
package dashboard
