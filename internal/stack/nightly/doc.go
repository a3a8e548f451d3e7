// Package nightly decides when the leader updates the images of a stack, and reports the outcome. Package leader runs
// each update.
//
// A tag has a turn at each of its scheduled times, and the table in table.go decides each turn. The leader looks the
// tag up at that time of day on every day.
//
// # Guarantees
//
//   - It asks a registry only about the images of services that have asked for updates.
//   - An update gets the digest that its tag has named within the last minutes, and no digest that the stack has rejected.
//   - One update runs at a time. The next one starts only after the outcome of the last is stored with its message.
//   - Everything that decides is stored, so a new leader continues the night.
//   - Until a stack asks for updates, there is no timer and no write.
package nightly
