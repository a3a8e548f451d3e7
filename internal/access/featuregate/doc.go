// Package featuregate lists what Skep adds to SwarmKit, and decides when each addition may be used.
//
// [Table] has one row per feature. A row names the feature's RPCs, labels and resource kinds, and
// has a rule for each situation in which the swarm includes software that does not know it: a
// takeover trial, a revert to Docker, and a manager of the previous release.
//
// Each RPC is one line of its feature's row, with its route, audience and audit rule. SwarmKit's own
// methods have the same lines in swarmkit.go. [RPCOf] looks up either.
//
// A release runs beside its predecessor only. Once every manager runs this one, the leader records that
// ([RecordRelease]). What stores something new waits for the record, and [CheckManager] then keeps the predecessor out.
//
// The zero value of the rules for a trial and a revert denies, and [Gate] refuses a skep.v1 method that has no row.
// Tests fail for a method, label or kind without a row.
package featuregate
