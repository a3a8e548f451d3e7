// Package testhost gives tests what they need from the machine that runs them: ports that no other
// test can take, a seed, and one way to report a missing privilege or program.
package testhost
