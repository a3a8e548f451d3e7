// Package trie implements the persistent hash array mapped trie that holds the store's tables and indexes.
// [skep/store/hamt] exports it, states its guarantees and has its tests.
//
// Map and its nodes must have no methods. The compiler instantiates every method of a generic type in each package
// that can reach the type, even through unexported fields, but a generic function only where it is called. See ADR 7.
package trie
