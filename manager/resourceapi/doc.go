// Package resourceapi implements the ResourceAllocator service, which Docker Engines use to
// attach standalone containers to swarm networks.
//
// Each attachment is a placeholder task on the calling node, with no service and nothing to
// run. It holds an address like any other task. Only that node may detach it.
package resourceapi
