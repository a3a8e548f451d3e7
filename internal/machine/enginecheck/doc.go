// Package enginecheck examines whether an engine still does what swarmd relies on and Docker does not document.
//
// It covers the assumptions whose users cannot tell a change from an ordinary absence, or run while nobody reads the
// health report, as during a shutdown. docs/contributing/assumptions.md lists them with all others.
//
// An assumption that has held once is not examined again until the engine's version changes. One is reported only after
// it has failed twice, some seconds apart, because containers and files come and go during an examination.
package enginecheck
