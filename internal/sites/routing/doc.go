// Package routing decides what Traefik is told about a service: the tasks that get its requests, and what its visitors
// get while no task serves. Package dockerapi serves the result to Traefik, and to no other client.
//
// All functions are pure, and a route is never stored. Every manager therefore gives the same one, also after a restart.
package routing
