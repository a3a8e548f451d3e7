// Package stackserver serves Stacks, through which a client plans and applies a stack, and also Preparations, ImageHistory and
// DataRollbacks. The other packages of folder stack do the work.
//
// Apply hands a deploy to the leader. During a takeover's trial, and for a stack that is too large to store, it only
// records the revision, and the client runs the deploy with one Apply for each step.
package stackserver
