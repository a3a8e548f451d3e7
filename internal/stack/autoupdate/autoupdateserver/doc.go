// Package autoupdateserver decides when the leader updates the images of a stack, and reports the outcome. Package deployserver runs
// each update.
//
// A turn is one scheduled time of one tag, at which the table in table.go decides whether to update. A night is that
// time of day on any day. The leader looks the tag up in its registry every night, even if the schedule is weekly.
//
// # Guarantees
//
//   - It asks a registry only about the images of services that have asked for updates.
//   - An update gets the digest that its tag has named within the last minutes, and no digest that the stack has rejected.
//   - One update runs at a time. The next one starts only after the outcome of the last is stored with its message.
//   - Every input of a decision is stored, so a new leader continues with the turns that are still due.
//   - Until a stack asks for updates, there is no timer and no write.
package autoupdateserver
