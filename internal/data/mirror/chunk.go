package mirror

import (
	"errors"
	"io"
	"math"
	"os"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
)

// Files are read in chunks and compared in blocks. Both sizes are part of the protocol.
const (
	blockSize      = 4096
	blocksPerChunk = 64
	chunkSize      = blocksPerChunk * blockSize
	// noChunk is the offset after the last chunk.
	noChunk = math.MaxInt64
	// holeSum is the sum of a block that is a hole. All other sums are odd.
	holeSum = 0
)

// chunk is a buffer for one chunk of a file.
type chunk struct {
	data [chunkSize]byte
	sums [blocksPerChunk]uint64
	// length is less than chunkSize at the end of the file.
	length int
}

// nextChunk returns the offset of the first chunk from offset on that has data before size, or noChunk.
func nextChunk(f *os.File, offset, size int64) (int64, error) {
	data, err := nextData(f, offset)
	if err != nil || data >= size {
		return noChunk, err
	}
	return data - data%chunkSize, nil
}

func nextData(f *os.File, offset int64) (int64, error) {
	data, err := f.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return noChunk, nil
	}
	return data, err
}

// read fills c from a file of which only the first size bytes count.
func (c *chunk) read(f *os.File, offset, size int64) error {
	var err error
	c.length, err = f.ReadAt(c.data[:min(chunkSize, size-offset)], offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	clear(c.sums[:])
	for i := range c.blocks() {
		block := c.block(i, i+1)
		// Only a block of zeros can be a hole. SEEK_HOLE would scan to the end of the file for each chunk.
		if isZero(block) {
			start := offset + int64(i)*blockSize
			data, err := nextData(f, start)
			if err != nil {
				return err
			}
			if data >= start+int64(len(block)) {
				continue
			}
		}
		c.sums[i] = xxhash.Sum64(block) | 1
	}
	return nil
}

func (c *chunk) blocks() int { return (c.length + blockSize - 1) / blockSize }

// block returns the data of the blocks from first up to end.
func (c *chunk) block(first, end int) []byte {
	return c.data[first*blockSize : min(end*blockSize, c.length)]
}

func isZero(block []byte) bool {
	var zeros [blockSize]byte
	return block[0] == 0 && string(block) == string(zeros[:len(block)])
}
