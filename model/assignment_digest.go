package model

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// HoldingMetadata is the gRPC metadata in which our own agents say, when they ask for
// their assignments, what they hold: a Holding as text. A manager that would send just
// that sends no more than what changes from then on. Stock engines do not send it, and
// stock managers do not read it.
const HoldingMetadata = "skep-holding"

// Holding sums up what a node has: its tasks as they were assigned, the status of each, and
// its secrets, configs and volumes. It is the sum of the parts in any order. Different nodes
// have the same one only by an accident of 128 bits; a node could bring one about, and would
// deceive nobody but itself.
type Holding [2]uint64

// Plus returns the sum of two parts.
func (h Holding) Plus(part Holding) Holding { return Holding{h[0] + part[0], h[1] + part[1]} }

// String returns 32 hexadecimal digits.
func (h Holding) String() string { return fmt.Sprintf("%016x%016x", h[0], h[1]) }

// Summer makes the parts of holdings. Specs that are one object are looked at once. The
// zero value is ready; it is for one goroutine at a time.
type Summer struct {
	specs      map[*api.TaskSpec]Holding
	item, spec []byte
}

// Task returns the part of a task with a status. The managers' bookkeeping does not count: the
// task's version, and by whom and when its status was written.
func (s *Summer) Task(task *api.Task, status *api.TaskStatus) Holding {
	spec, known := s.specs[task.GetSpec()]
	if !known {
		if s.specs == nil {
			s.specs = make(map[*api.TaskSpec]Holding)
		}
		s.spec = appendMessage(s.spec[:0], task.GetSpec())
		spec = sumOf(s.spec)
		s.specs[task.GetSpec()] = spec
	}
	b := binary.BigEndian.AppendUint64(s.item[:0], spec[0])
	b = binary.BigEndian.AppendUint64(b, spec[1])
	b = appendText(b, task.GetId(), task.GetServiceId(), task.GetNodeId())
	b = binary.AppendUvarint(b, task.GetSlot())
	b = binary.AppendUvarint(b, uint64(task.GetDesiredState()))
	b = appendMessage(b, task.GetSpecVersion())
	b = appendMessage(b, task.GetAnnotations())
	b = appendMessage(b, task.GetServiceAnnotations())
	b = appendMessages(b, task.GetNetworks())
	b = appendMessage(b, task.GetEndpoint())
	b = appendMessage(b, task.GetLogDriver())
	b = appendMessages(b, task.GetAssignedGenericResources())
	b = appendMessage(b, task.GetJobIteration())
	b = appendMessages(b, task.GetVolumes())

	b = binary.AppendUvarint(b, uint64(status.GetState()))
	b = appendText(b, status.GetMessage(), status.GetErr())
	b = binary.AppendVarint(b, status.GetTimestamp().GetSeconds())
	b = binary.AppendVarint(b, int64(status.GetTimestamp().GetNanos()))
	b = appendMessage(b, status.GetContainer())
	b = appendMessage(b, status.GetPortStatus())
	s.item = b
	return sumOf(b)
}

// Object returns the part of a secret or config, which is known by the write that made it
// what it is.
func (s *Summer) Object(id string, meta *api.Meta) Holding {
	s.item = appendText(s.item[:0], id)
	s.item = appendMessage(s.item, meta.GetVersion())
	s.item = appendMessage(s.item, meta.GetUpdatedAt())
	return sumOf(s.item)
}

// Volume returns the part of a volume that is published to the node.
func (s *Summer) Volume(v *api.VolumeAssignment) Holding {
	s.item = appendMessage(s.item[:0], v)
	return sumOf(s.item)
}

func sumOf(item []byte) Holding {
	sum := sha256.Sum256(item)
	return Holding{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

func appendText(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = binary.AppendUvarint(b, uint64(len(text)))
		b = append(b, text...)
	}
	return b
}

// appendMessage appends m behind its size, by which one that is absent differs from an empty one.
func appendMessage[M interface {
	comparable
	proto.Message
}](b []byte, m M) []byte {
	var none M
	if m == none {
		return append(b, 0)
	}
	begin := len(b) + 4
	b = append(b, 1, 0, 0, 0)
	b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, m)
	if err != nil { // text that is no UTF-8, which neither the wire nor the store lets in
		b = fmt.Append(b, err)
	}
	size := len(b) - begin
	b[begin-3], b[begin-2], b[begin-1] = byte(size>>16), byte(size>>8), byte(size)
	return b
}

func appendMessages[M interface {
	comparable
	proto.Message
}](b []byte, all []M) []byte {
	b = binary.AppendUvarint(b, uint64(len(all)))
	for _, m := range all {
		b = appendMessage(b, m)
	}
	return b
}
