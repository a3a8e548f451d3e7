// Package audit records what users change, are denied, run in tasks, and otherwise have access to.
//
// Entries are resources in the store, so they are replicated and backed up with it. An entry names objects,
// fields and programs. The only values that it holds are the rights of users.
//
// Every request of a user is recorded, unless its method's row says Routine. If the log cannot be written:
//
//   - A change fails, because it shares a transaction with its entry.
//   - A session in a task does not start.
//   - Any other request is served, so that an admin can still repair the swarm. Its entry waits in memory.
//
// Denials and accesses have bounds and rate limits of their own, so a flood of them neither displaces a
// change nor keeps the disk busy.
package audit
