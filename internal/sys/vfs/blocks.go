package vfs

import "unsafe"

// BlockBytes is the alignment required by [File.Direct]. It covers all common sector
// sizes.
const BlockBytes = 4096

// WholeBlocks rounds n up to a multiple of BlockBytes.
func WholeBlocks(n int) int { return (n + BlockBytes - 1) &^ (BlockBytes - 1) }

// Blocks returns a buffer of WholeBlocks(size) bytes that is aligned for direct I/O.
func Blocks(size int) []byte {
	size = WholeBlocks(size)
	b := make([]byte, size+BlockBytes)
	skip := -misalignment(b) & (BlockBytes - 1)
	return b[skip : skip+size : skip+size]
}

// misalignment returns b's address modulo BlockBytes.
func misalignment(b []byte) int {
	return int(uintptr(unsafe.Pointer(unsafe.SliceData(b))) & (BlockBytes - 1))
}
