// Package backoff computes exponentially growing delays between retries.
//
// The caller owns the retry loop, because several callers wait for other events
// in the same select statement.
package backoff
