package store

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

// maxEntry is the maximum transaction size. It matches SwarmKit's limit.
const maxEntry = 3 << 19 // 1.5 MiB

// appendMessage appends the encoding of m to b. Equal messages yield equal bytes.
func appendMessage(b []byte, m proto.Message) ([]byte, error) {
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, m)
}

// encoder encodes transactions, reusing one buffer.
type encoder struct{ buf []byte }

// encodeEntry returns a transaction's log entry, an api.InternalRaftRequest.
func (e *encoder) encodeEntry(id uint64, changes []Change) ([]byte, error) {
	// Concatenated protobuf messages merge. Appending one action at a time lets an
	// error name the object and stops an oversized transaction early.
	request := &api.InternalRaftRequest{Id: id, Action: make([]*api.StoreAction, 1)}
	b := e.buf[:0]
	for _, c := range changes {
		request.Action[0] = c.action()
		var err error
		if b, err = appendMessage(b, request); err != nil {
			return nil, model.Errorf(model.Invalid, "write %s %s: %w", c.Kind, c.ID(), err)
		}
		if len(b) > maxEntry {
			return nil, model.Errorf(model.Exhausted,
				"raft message is too large: more than %d bytes; write less in one transaction", maxEntry)
		}
		request.Id = 0 // already written
	}
	e.buf = b
	return bytes.Clone(b), nil
}

func (c Change) action() *api.StoreAction {
	switch {
	case c.New == nil:
		return newAction(api.StoreActionKind_STORE_ACTION_REMOVE, c.Kind.object(c.ID()))
	case c.Old == nil:
		return newAction(api.StoreActionKind_STORE_ACTION_CREATE, c.New)
	}
	return newAction(api.StoreActionKind_STORE_ACTION_UPDATE, c.New)
}
