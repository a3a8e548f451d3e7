// Package inputshim gives the command of a one-off task an input that can end.
//
// A Docker Engine never closes the standard input of a swarm task, and the image may have no shell. So
// the job of "service run -i" starts in [Dir], an anonymous volume into which swarmd copies its own
// executable before the start. That copy runs the real command, and passes it the input, which arrives
// in frames: a 32-bit length and that many bytes. Only an empty frame closes the command's input, so a
// lost session never looks like the end of the data.
package inputshim
