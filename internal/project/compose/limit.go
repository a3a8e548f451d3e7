package compose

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
	return Check(m.objects, m.bytes)
}

// Check returns an error if a stack with that many objects and bytes is too large.
func Check(objects, bytes int) error {
	if objects > MaxObjects || bytes > MaxBytes {
		return model.Errorf(model.Exhausted,
			"the stack is too large: the maximum is %d objects and %d MiB; split it into several stacks",
			MaxObjects, MaxBytes>>20)
	}
	return nil
}
