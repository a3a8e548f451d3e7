package limit

import (
	"google.golang.org/protobuf/proto"

	"skep/model"
)

// The limits of one stack.
const (
	MaxObjects = 5000
	MaxBytes   = 64 << 20
)

// Meter adds up the objects of a stack. The zero value is an empty stack.
type Meter struct{ objects, bytes int }

// Add counts an object, and returns an error if the stack is now too large.
func (m *Meter) Add(object proto.Message) error {
	m.objects++
	m.bytes += proto.Size(object)
	if m.objects > MaxObjects || m.bytes > MaxBytes {
		return model.Errorf(model.Exhausted,
			"the stack is too large: the maximum is %d objects and %d MiB; split it into several stacks",
			MaxObjects, MaxBytes>>20)
	}
	return nil
}
