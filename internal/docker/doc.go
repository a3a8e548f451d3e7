// Package docker has no code. Its subpackages stand in for Docker's own managers, and may use every other feature.
// Code that calls a Docker Engine is in folder engine.
//
//   - dockerapi serves the Docker Engine API, for the docker CLI and for Traefik.
//   - takeover moves a running swarm from Docker's managers to Skep's, and back.
package docker
