// Package servicecmd has the commands service, job, task, network, secret and config. The commands for stacks and nodes reuse
// its lists of tasks, its logs and its exec.
package servicecmd
