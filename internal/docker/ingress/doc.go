// Package ingress keeps a published port open on Docker Engines while its target changes.
//
// An engine counts the load balancers that use each entry of a port list, such as 8080:80, but has one
// firewall rule for the published port. Docker 29 adds that rule when a count leaves zero and deletes it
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
package ingress
