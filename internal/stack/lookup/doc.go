// Package lookup names the objects of a stack and finds them in a snapshot: its services, its stored deploys, and
// the versions of its secrets and configs. It writes nothing to the store.
package lookup
