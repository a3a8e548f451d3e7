// Package api contains the docker.swarmkit.v1 protocol definitions and the code generated from
// them. Validation and other logic live in package model.
//
// Field names and numbers match SwarmKit's and never change. Skep adds no fields to these
// messages; its extensions are in package skep. Unknown fields survive a round trip.
package api
