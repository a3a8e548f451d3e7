// Package placesim simulates where the services of Compose projects run. It runs the real control loops with simulated
// engines, in one goroutine and in fake time. A seed determines the events: new projects, updates, crashes, stops,
// removals, machines that join, fail, join again or are drained or removed, data that is given up, changes of the leader,
// and restores of the swarm from earlier backups. The swarm keeps no task history.
//
// The checks judge by where the engines have run each service, not by the swarm's record. Whenever a task of a single
// service is assigned to another machine than its last:
//
//   - That last machine is down, drained or removed.
//   - It is removed, if the service uses its host or its project has data there.
//
// Whenever the swarm has come to rest:
//
//   - The single services of a project that has just been created run on one machine.
//   - Every service runs, unless one of those two reasons or its own data keeps it waiting. So a project without data
//     fails over, and only a claim keeps a service waiting for a removed node.
//   - A service with several replicas that has just been created is spread.
//
// The package has only tests.
package placesim
