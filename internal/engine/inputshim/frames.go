package inputshim

import (
	"encoding/binary"
	"errors"
	"io"
)

// ErrCutOff means that the frames ended before the input did.
var ErrCutOff = errors.New("the input was cut off")

// Writer sends input in frames.
type Writer struct{ To io.Writer }

func (w Writer) Write(data []byte) (int, error) {
	if len(data) == 0 {
		return 0, nil
	}
	if err := w.frame(data); err != nil {
		return 0, err
	}
	return len(data), nil
}

// End marks the input as complete.
func (w Writer) End() error { return w.frame(nil) }

func (w Writer) frame(data []byte) error {
	_, err := w.To.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	return err
}

// Feed copies the content of frames to input, and closes it only if it is complete. It returns nil
// then, and also if the command has stopped reading.
func Feed(input io.WriteCloser, frames io.Reader) error {
	buffer := make([]byte, 32<<10)
	for {
		var size uint32
		if binary.Read(frames, binary.BigEndian, &size) != nil {
			return ErrCutOff
		}
		if size == 0 {
			return input.Close()
		}
		for size > 0 {
			n, err := io.ReadFull(frames, buffer[:min(size, uint32(len(buffer)))])
			if err != nil {
				return ErrCutOff
			}
			if written, _ := input.Write(buffer[:n]); written < n {
				return nil
			}
			size -= uint32(n)
		}
	}
}
