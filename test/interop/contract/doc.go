// Package contract compares Skep's .proto files with the public SwarmKit module. Every message, field,
// enum value and method must match, and each side must decode what the other encodes.
//
// Three codecs are tested. "Ours" is Skep's .proto files used through dynamicpb, "theirs" is
// SwarmKit's generated code, and "recode" is Skep's generated code run as a subprocess.
package contract
