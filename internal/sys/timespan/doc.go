// Package timespan reads the durations that users type. They are Go's, with days in addition.
package timespan
