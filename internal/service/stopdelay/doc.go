// Package stopdelay says how long a service's tasks keep running after they are withdrawn from the API,
// and extends the default deadlines by that time. The orchestrator decides which stops are delayed.
//
// All functions are pure.
package stopdelay
