// Package watchapi implements the Watch service, which streams committed changes from the
// local store, and the Events service, which reduces them to task and node transitions.
//
// # Guarantees
//
//   - The first message is empty and marks the start of the watch. Each later message holds
//     the matching changes of one commit, in order, with the raft index as its version.
//   - A watch never skips events. It fails with Exhausted if the client falls behind or the
//     store is replaced, and with Precondition if resume_from is too old. The client must
//     then list and watch again.
//   - resume_from replays the changes after that version, then continues live. If this
//     manager does not reach the version within a second, the error is Unavailable.
//   - Events never contain secret data, private keys, gossip keys, unlock keys or join
//     tokens.
//   - Each watch queues a bounded number of changes.
//
// # Requests
//
// An entry has an object kind (or an extension name, for its resources), a set of actions,
// and filters that must all match. Filters see the object after the change, or before its
// removal. A filter that does not apply to the kind is Invalid, except that referenced_*
// filters match all objects other than services and tasks. A request without entries
// matches everything.
//
// # Events
//
// An event stream has no queue. It reads the store's history one page at a time, and sends a
// GAP event where that history no longer has the next commit.
package watchapi
