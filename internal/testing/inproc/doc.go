// Package inproc connects gRPC clients to services in the same process. It uses no network, no timers
// and no goroutines that outlive a call, so it suits synctest bubbles and simulations.
//
// Messages are encoded and decoded, so the two ends share no memory. Each direction buffers one
// message; further sends block.
package inproc
