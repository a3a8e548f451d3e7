// Package enginelisting holds what an engine had at one time, and keeps it for reuse until the engine's events show a change.
// Package enginereport makes the listings, and package engineevents discards them.
package enginelisting
