// Package seal implements the encrypted file format shared by the raft log and
// snapshots: a header followed by individually authenticated frames.
//
// A header is 72 bytes, integers little endian:
//
//	magic 8 | format 4 | zero 4 | salt 32 | key check 16 | zero 4 | CRC-32C of these 4
//
// Every file has a random salt. The file key and the key check are derived with
// HKDF-SHA256 from the data encryption key, the salt and the magic. No two files share
// a key, so frame numbers can serve as nonces.
//
// A frame is a multiple of 8 bytes:
//
//	size 4 | number 4 | tag 8 | CRC-32C of sealed 4 | CRC-32C of these 20 bytes 4 |
//	sealed, size bytes | 1 to 8 bytes 0xEE
//
// The content is sealed with AES-256-GCM, using the frame number as the nonce and the
// frame's first 16 bytes as additional data. The checksums distinguish disk corruption
// from a wrong key or tampering. The non-zero padding distinguishes a torn write from
// corruption.
//
// The caller assigns numbers and tags, and must never reuse a number within a file.
package seal
