package rights

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/model"
)

// MetadataKey is the gRPC metadata key of an encoded Caller. A server believes it only from the
// control socket and from managers, which may do everything anyway.
const MetadataKey = "skep-caller-bin"

// Encode returns the value for MetadataKey.
func (c *Caller) Encode() string {
	m := &skep.CallerMetadata{UserId: c.UserID, Name: c.Name, Rights: c.Rights, PlainLabels: c.PlainLabels}
	encoded, _ := proto.Marshal(m) // after an error, the value gives no rights
	return string(encoded)
}

// FromMetadata returns the caller that an incoming request names, or nil.
func FromMetadata(ctx context.Context) (*Caller, error) {
	values := metadata.ValueFromIncomingContext(ctx, MetadataKey)
	if len(values) == 0 {
		return nil, nil
	}
	m := &skep.CallerMetadata{}
	if len(values) > 1 || proto.Unmarshal([]byte(values[0]), m) != nil {
		return nil, model.Errorf(model.Denied, "the metadata %s must name exactly one user", MetadataKey)
	}
	return &Caller{UserID: m.UserId, Name: m.Name, Rights: m.Rights, PlainLabels: m.PlainLabels}, nil
}

// Conn is a connection to the control socket that calls as the Caller of each context. It replaces
// any caller in the outgoing metadata, so a proxy may pass its client's metadata on.
type Conn struct{ grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c Conn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(outgoing(ctx), method, args, reply, options...)
}

// NewStream implements grpc.ClientConnInterface.
func (c Conn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return c.ClientConnInterface.NewStream(outgoing(ctx), desc, method, options...)
}

func outgoing(ctx context.Context) context.Context {
	c := From(ctx)
	if c == nil {
		return ctx
	}
	md, ok := metadata.FromOutgoingContext(ctx)
	if !ok {
		md = metadata.MD{}
	}
	md.Set(MetadataKey, c.Encode())
	return metadata.NewOutgoingContext(ctx, md)
}
