// Package linear records control API operations and checks that the history is linearizable, that
// versions only increase and that no acknowledged write is lost.
//
// Each object is a versioned register, and written values must be unique. Clients notify the History
// before sending a request and after receiving the response. A logical clock orders these events. If
// the outcome is unknown, the operation is left pending: it may take effect at any later time, or
// never.
package linear
