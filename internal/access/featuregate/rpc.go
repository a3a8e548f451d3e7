package featuregate

import (
	"slices"

	"skep/internal/access/rights"
)

// RPC is the row of one gRPC method.
type RPC struct {
	// Method is the full name, such as "/skep.v1.Rollout/Pause".
	Method string
	Route  Route
	// Audience says which roles may call the method. The guard then confines the deploy role to its stacks,
	// so a method may be opened to it if its request names a stack or an object's ID in the usual field, and
	// its response holds nothing of other stacks but objects or entries with a service ID.
	Audience rights.Audience
	Audit    AuditRule
}

// Route selects the manager that handles a method. A server does not start with a method that has none.
type Route uint8

const (
	// Leader methods are forwarded to the leader.
	Leader Route = iota + 1
	// Read methods are linearizable reads, handled by any manager.
	Read
	// Local methods are handled by the receiving process.
	Local
)

// AuditRule says whether a user's call of a method gets an entry of its own in the audit log.
type AuditRule uint8

const (
	// Recorded stores every call as an access.
	Recorded AuditRule = iota
	// Routine is for a read, a write whose transactions are recorded, and a handler that records a session.
	// A response that carries a credential is recorded all the same.
	Routine
)

var rpcsByMethod = indexRPCs()

func indexRPCs() map[string]RPC {
	rows := swarmKitRPCs()
	for _, f := range Table() {
		rows = slices.Concat(rows, f.RPCs, f.OpenRPCs)
	}
	index := map[string]RPC{}
	for _, row := range rows {
		index[row.Method] = row
	}
	return index
}

// RPCOf returns the row of a method. For a method without one it returns the zero value, which has no route,
// admits only admins and records every call.
func RPCOf(fullMethod string) RPC { return rpcsByMethod[fullMethod] }
