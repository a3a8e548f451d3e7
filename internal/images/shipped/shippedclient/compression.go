package shippedclient

import (
	"bufio"
	"compress/gzip"
	"io"

	"github.com/klauspost/compress/zstd"
)

const gzipMagic, zstdMagic = "\x1f\x8b", "\x28\xb5\x2f\xfd"

const readBufferBytes = 256 << 10

func hasMagic(blob *bufio.Reader, magic string) bool {
	start, _ := blob.Peek(len(magic)) // the next read repeats an error
	return string(start) == magic
}

// decompress returns the tar archive in the blob of a layer.
func decompress(blob *bufio.Reader) (io.ReadCloser, error) {
	switch {
	case hasMagic(blob, gzipMagic):
		return gzip.NewReader(blob)
	case hasMagic(blob, zstdMagic):
		decoder, err := zstd.NewReader(blob, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return decoder.IOReadCloser(), nil
	}
	return io.NopCloser(blob), nil
}
