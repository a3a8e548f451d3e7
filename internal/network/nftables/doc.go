// Package nftables loads and deletes swarmd's own tables in the network namespace of the caller.
package nftables
