// Package testhost gives tests what they need from the machine that runs them: ports that no other
// test can take, and one way to report a missing privilege.
package testhost
