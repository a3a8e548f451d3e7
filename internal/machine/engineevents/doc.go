// Package engineevents follows the engine's events, and passes them on to the node's records and caches.
package engineevents
