// Package uitoken issues and verifies the tokens that log in to the dashboard.
//
// A token is stored as a Resource of a reserved kind that holds its SHA-256 hash and its expiry.
// Managers of every release replicate such resources and keep clients from writing them, so tokens
// need no capability. Verify reads one snapshot and therefore works without a leader.
package uitoken
