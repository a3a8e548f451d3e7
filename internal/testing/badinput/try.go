package badinput

import (
	"context"
	"fmt"
	"runtime/debug"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Server is the server under test.
type Server struct {
	// Impl implements the service.
	Impl any
	// State returns a fingerprint of the server's state, such as a version or hash.
	State func() string
}

// Try calls every unary method of a service with the empty request, the good requests of its type, and
// all their mutants. Each method needs a good request, so that mutants get past the first validation.
// fresh creates a server, which is reused until its state changes. acceptable reports whether an error
// is allowed.
func Try(t *testing.T, desc *grpc.ServiceDesc, fresh func(testing.TB) Server, good []proto.Message, acceptable func(error) bool) {
	t.Helper()
	for _, method := range desc.Methods {
		t.Run(method.MethodName, func(t *testing.T) {
			t.Parallel()
			empty := requestOf(t.Context(), method)
			bases := []proto.Message{empty}
			for _, g := range good {
				if g.ProtoReflect().Descriptor() == empty.ProtoReflect().Descriptor() {
					bases = append(bases, g)
				}
			}
			if len(bases) == 1 && empty.ProtoReflect().Descriptor().Fields().Len() > 0 {
				t.Fatalf("%s has no good request to mutate", method.MethodName)
			}
			server := newTrial(t, fresh)
			for i, base := range bases {
				server = try(t, server, fresh, method, "unchanged", base, acceptable)
				depth := maxDepth
				if i == 0 {
					depth = 1 // the server rejects an empty request before reading nested fields
				}
				for what, mutant := range mutants(base, depth) {
					server = try(t, server, fresh, method, fmt.Sprintf("request %d: %s", i, what), mutant, acceptable)
				}
			}
		})
	}
}

// Fuzz is like Try, but the fuzzer picks the method and the request bytes. The good requests seed the
// corpus.
func Fuzz(f *testing.F, desc *grpc.ServiceDesc, fresh func(testing.TB) Server, good []proto.Message, acceptable func(error) bool) {
	f.Helper()
	for i, method := range desc.Methods {
		name := requestOf(f.Context(), method).ProtoReflect().Descriptor().FullName()
		for _, g := range good {
			if g.ProtoReflect().Descriptor().FullName() != name {
				continue
			}
			data, err := proto.Marshal(g)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(uint8(i), data) // no service has 256 methods
		}
	}
	server := newTrial(f, fresh)
	f.Fuzz(func(t *testing.T, which uint8, data []byte) {
		method := desc.Methods[int(which)%len(desc.Methods)]
		request := requestOf(t.Context(), method)
		if proto.Unmarshal(data, request) != nil {
			return // gRPC would reject it before the handler
		}
		server = try(t, server, fresh, method, method.MethodName, request, acceptable)
	})
}

// maxErrorText limits error messages, in bytes. They are sent in a header, and the client loses a
// message that exceeds gRPC's header limit.
const maxErrorText = 4 << 10

// trial is a server and its last observed state.
type trial struct {
	Server
	before string
}

func newTrial(t testing.TB, fresh func(testing.TB) Server) trial {
	server := fresh(t)
	return trial{server, server.State()}
}

// try makes one call and returns the server to use for the next.
func try(t *testing.T, server trial, fresh func(testing.TB) Server, method grpc.MethodDesc, what string, request proto.Message, acceptable func(error) bool) trial {
	t.Helper()
	panicked, err := call(t.Context(), server.Impl, method, request)
	changed := server.State() != server.before
	switch {
	case panicked != "":
		t.Errorf("%s: panic: %s", what, panicked)
		return newTrial(t, fresh)
	case err == nil:
	case !acceptable(err):
		t.Errorf("%s: unexpected error: %.1000s", what, err)
	case len(err.Error()) > maxErrorText:
		t.Errorf("%s: error of %d bytes is too long to reach the client: %.200s…", what, len(err.Error()), err)
	case changed:
		t.Errorf("%s: failed request changed the state: %v", what, err)
	}
	if changed {
		return newTrial(t, fresh)
	}
	return server
}

// call invokes the handler directly. If the request is encodable, the response must be too.
func call(ctx context.Context, impl any, method grpc.MethodDesc, request proto.Message) (panicked string, err error) {
	defer func() {
		if p := recover(); p != nil {
			panicked = fmt.Sprintf("%v\n%s", p, debug.Stack())
		}
	}()
	response, err := method.Handler(impl, ctx, func(into any) error {
		decoded := into.(proto.Message).ProtoReflect()
		request.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			decoded.Set(field, v)
			return true
		})
		return nil
	}, nil)
	if err == nil && encodes(request) {
		_, err = proto.Marshal(response.(proto.Message))
	}
	return "", err
}

// encodes reports whether m could have arrived over the wire.
func encodes(m proto.Message) bool {
	_, err := proto.Marshal(m)
	return err == nil
}

// requestOf returns an empty request for method. Only the generated handler knows the type, so it is
// captured from the decode callback.
func requestOf(ctx context.Context, method grpc.MethodDesc) proto.Message {
	var request proto.Message
	stop := fmt.Errorf("request captured")
	_, _ = method.Handler(nil, ctx, func(into any) error {
		request = into.(proto.Message)
		return stop
	}, nil)
	return request
}
