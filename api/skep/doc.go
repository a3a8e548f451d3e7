// Package skep contains skep.v1: Skep's extensions to the SwarmKit protocol in package api.
package skep
