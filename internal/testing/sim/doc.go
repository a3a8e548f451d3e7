// Package sim runs the loops that make services into tasks, over the real store, with scripted agents, in one
// goroutine and with fake time. A seed says what happens: services are created, changed, rolled back and removed,
// nodes go down, come back, are drained and removed, tasks fail or end, agents act late on what they were told
// long ago, and other managers lead.
//
// After every step, whatever has happened:
//
//   - No part wrote what is not its own, and no task went back (looptest.WriteRules holds each write to that).
//   - Never do two tasks run in one place of a service, a slot or a node, except while an update that starts the
//     new one first has the old one go on.
//   - Never does an update that stops the old task first have more places without one that runs than it may
//     replace at once.
//   - Never does an update that starts the new task first stop one that runs before another runs in its place,
//     unless no node may run one more.
//   - No node gives away more than it has, and no port of a node is held twice.
//   - No address of a network is held twice, and no port that is published on all nodes.
//   - No volume is given to two tasks, and each goes to the node of its task.
//   - A node that is in touch has the secrets that its tasks need which have not ended, and no others.
//   - What is kept of a place's history stays within its limit.
//
// Whenever nothing is left to plan:
//
//   - No node keeps more tasks than it has room for, also after it shrank.
//   - A job works on as many slots as it may at once, while there are any that it has not begun with, and on none
//     that has completed.
//   - Every service has its places, and one task at most is wanted in each, or two in such an update.
//   - Another leader, for whom everything is open, finds nothing to write: a plan over what was touched gives what a
//     plan over everything gives.
//
// In the end all faults are healed, and every service comes to what it asks for within ten minutes.
//
// The same seed gives the same story, byte for byte. A story is made of the lines that decision tests are
// written in, so that it can be put into the testdata of a loop and cut down there.
package sim
