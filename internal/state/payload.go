package state

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
)

// resourceWith returns a resource that stores content. It fails if content has text that is not UTF-8.
func resourceWith(kind, id, name string, content proto.Message) (*api.Resource, error) {
	payload, err := anypb.New(content)
	if err != nil {
		return nil, fmt.Errorf("encode resource %s: %w", id, err)
	}
	return &api.Resource{Id: id, Kind: kind, Annotations: &api.Annotations{Name: name}, Payload: payload}, nil
}

// payloadOf decodes the payload of r. It returns nil and false if r is nil, of another kind or unreadable.
// The type of the payload is not enough, because users can store any type under a kind of their own.
func payloadOf[M proto.Message](r *api.Resource, kind string) (none M, ok bool) {
	if r.GetKind() != kind {
		return none, false
	}
	content := none.ProtoReflect().New().Interface().(M)
	if r.GetPayload().UnmarshalTo(content) != nil {
		return none, false
	}
	return content, true
}
