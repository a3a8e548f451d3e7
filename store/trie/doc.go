// Package trie implements the persistent hash array mapped trie that holds the store's tables and indexes. Each write
// returns a new map that shares its unchanged nodes with the old one.
//
// A write without an [Edit] copies one path, about four nodes at 100,000 entries.
// Writes that share an Edit copy each node only once and then modify it in place.
//
// A trie's shape depends only on its content, except that keys with equal 64-bit hashes
// stay in insertion order. A map may be read concurrently while new versions are
// derived from it. An Edit belongs to one goroutine.
//
// Map and its nodes must have no methods. The compiler instantiates every method of a generic type in each package
// that can reach the type, even through unexported fields, but a generic function only where it is called. See ADR 7.
package trie
