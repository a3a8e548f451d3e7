// Command recode decodes and re-encodes messages with Skep's generated code. It exists for
// test/interop, which imports no Skep package.
//
// Standard input and output are streams of varint-delimited google.protobuf.Any messages. On an
// unknown type it prints an error and exits with status 1.
package main
