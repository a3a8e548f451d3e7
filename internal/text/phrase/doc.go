// Package phrase formats parts of messages.
package phrase
