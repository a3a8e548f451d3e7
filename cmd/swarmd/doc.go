// Command swarmd runs a swarm node, as a worker or a manager.
package main
