package model

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// HoldingMetadata is the gRPC metadata key under which a Skep agent sends its AssignmentDigest when it
// requests assignments. If the digest matches the manager's, the manager skips the initial full
// set. Docker's agents and managers do not use it.
const HoldingMetadata = "skep-holding"

// AssignmentDigest is an order-independent 128-bit digest of a node's assignments: its tasks and their
// statuses, secrets, configs and volumes. It need not resist forgery, because a collision affects
// only the node that sent it.
type AssignmentDigest [2]uint64

// Plus combines two digests.
func (h AssignmentDigest) Plus(part AssignmentDigest) AssignmentDigest {
	return AssignmentDigest{h[0] + part[0], h[1] + part[1]}
}

// String returns 32 hexadecimal digits.
func (h AssignmentDigest) String() string { return fmt.Sprintf("%016x%016x", h[0], h[1]) }

// AssignmentHasher computes the AssignmentDigest of individual assignments, caching task specs by pointer. The zero
// value is ready to use. It is not safe for concurrent use.
type AssignmentHasher struct {
	specs      map[*api.TaskSpec]AssignmentDigest
	item, spec []byte
}

// Task returns the digest of a task and its status. It excludes the fields that managers
// maintain: Meta, AppliedBy and AppliedAt.
func (s *AssignmentHasher) Task(task *api.Task, status *api.TaskStatus) AssignmentDigest {
	spec, known := s.specs[task.GetSpec()]
	if !known {
		if s.specs == nil {
			s.specs = make(map[*api.TaskSpec]AssignmentDigest)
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

// Object returns the digest of a secret or config, based on its ID and version.
func (s *AssignmentHasher) Object(id string, meta *api.Meta) AssignmentDigest {
	s.item = appendText(s.item[:0], id)
	s.item = appendMessage(s.item, meta.GetVersion())
	s.item = appendMessage(s.item, meta.GetUpdatedAt())
	return sumOf(s.item)
}

// Volume returns the digest of a volume assignment.
func (s *AssignmentHasher) Volume(v *api.VolumeAssignment) AssignmentDigest {
	s.item = appendMessage(s.item[:0], v)
	return sumOf(s.item)
}

func sumOf(item []byte) AssignmentDigest {
	sum := sha256.Sum256(item)
	return AssignmentDigest{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

func appendText(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = binary.AppendUvarint(b, uint64(len(text)))
		b = append(b, text...)
	}
	return b
}

// appendMessage appends a presence byte, the length and the encoding of m.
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
	if err != nil { // invalid UTF-8, which gRPC and the store both reject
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
