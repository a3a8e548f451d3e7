// Package ingress keeps a published port open on Docker Engines while its target changes.
//
// An engine counts the load balancers that use each entry of a port list, such as 8080:80, but has one
// firewall rule for the published port. Docker 29.0 to 29.7 add that rule when a count leaves zero and delete it
// when any count returns to zero. The last task with 8080:80 would therefore close the port for those
// with 8080:81, on every node.
//
// Two rules prevent that:
//
//   - A new task lists its own entries and then those that other tasks have for the same published ports
//     ([Held.Extend]), so no count returns to zero. A container redirects a port by its first entry only.
//   - Once such a task has started, the live tasks that lack one of its entries are outdated, whatever
//     their spec ([Missed]). Otherwise a rollback would close the port when it stops the last new task.
//
// The additional entries appear only in the endpoints of tasks. They last until no task has the port.
//
// Neither rule applies if every engine is 29.8 or later, which counts by published port, or if an engine may have the
// nftables backend, on which a task that lists a port twice fails ([Engines]). Then:
//
//   - If another engine needs the rules, a change of an entry is refused while tasks have the earlier one ([CheckChange]).
//   - Otherwise the tasks that still list earlier entries are outdated once their service runs one that does not.
package ingress
