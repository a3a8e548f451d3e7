// Package stackcmd has the commands for a Compose project, such as up and status, and the commands stack, image and proxy.
//
// It reads a project's files, and builds and uploads its images, because only this machine has them. The leader runs a deploy,
// and swarmctl follows it. swarmctl runs the deploy itself only if the leader cannot store it: during a takeover's trial, or for
// a very large stack.
package stackcmd
