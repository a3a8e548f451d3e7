package dockerapi

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/engine/convert"
)

// Every task carries a copy of its service's spec and of each of its networks. These copies are
// most of a task list, which monitoring tools poll constantly. So the list is read in wire format,
// one task at a time, and each distinct spec and network is converted only once.

// Field numbers in docker.swarmkit.v1.
const (
	responseTasksField     = 1
	taskSpecField          = 3
	taskNetworksField      = 11
	attachmentNetworkField = 1
)

// rawResponseCodec stores a response in a *[]byte instead of decoding it.
type rawResponseCodec struct{ encoding.CodecV2 }

func (rawResponseCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*[]byte) = data.Materialize()
	return nil
}

// rawTaskList returns a ListTasksResponse in wire format, which is empty if there is no task.
func (h *Handler) rawTaskList(ctx context.Context, filters *api.ListTasksRequest_Filters) (wire []byte, err error) {
	codec := grpc.ForceCodecV2(rawResponseCodec{encoding.GetCodecV2("proto")})
	err = h.conn.Invoke(ctx, api.Control_ListTasks_FullMethodName, &api.ListTasksRequest{Filters: filters}, &wire, codec)
	return wire, err
}

func writeTaskList(w http.ResponseWriter, wire []byte) error {
	e := &taskEncoder{specs: map[string][]byte{}, networks: map[string][]byte{}}
	tasks, _ := e.cut(wire, responseTasksField)
	if e.err != nil {
		return e.err
	}
	writeArray(w, tasks, e.writeTask)
	return nil
}

// taskEncoder produces the same JSON value as encoding convert.Task.
type taskEncoder struct {
	specs, networks map[string][]byte // JSON by wire format
	buf             bytes.Buffer
	err             error // the first error
}

func (e *taskEncoder) check(err error) {
	if e.err == nil {
		e.err = err
	}
}

// cut returns the values of one message-typed field, and the message without that field.
func (e *taskEncoder) cut(message []byte, field protowire.Number) (values [][]byte, rest []byte) {
	for len(message) > 0 {
		number, _, size := protowire.ConsumeField(message)
		if size < 0 {
			e.check(protowire.ParseError(size))
			break
		}
		if number == field {
			value, _ := protowire.ConsumeBytes(message[protowire.SizeTag(field):])
			values = append(values, value)
		} else {
			if rest == nil {
				rest = make([]byte, 0, len(message))
			}
			rest = append(rest, message[:size]...)
		}
		message = message[size:]
	}
	return values, rest
}

func (e *taskEncoder) writeTask(w io.Writer, wire []byte) error {
	attachments, wire := e.cut(wire, taskNetworksField)
	spec, wire := e.cut(wire, taskSpecField)
	var task api.Task
	e.check(proto.Unmarshal(wire, &task))

	e.buf.Reset()
	e.check(newEncoder(&e.buf).Encode(&struct {
		swarm.Task
		Spec struct{} `json:",omitzero"` // hides Task.Spec
	}{Task: convert.Task(&task)}))
	if e.err != nil {
		return e.err
	}
	e.buf.Truncate(e.buf.Len() - len("}"))
	e.buf.WriteString(`,"Spec":`)
	e.buf.Write(convertOnce(e, e.specs, spec, convert.TaskSpec))
	if len(attachments) > 0 {
		e.buf.WriteString(`,"NetworksAttachments":[`)
		for i, a := range attachments {
			if i > 0 {
				e.buf.WriteByte(',')
			}
			e.addAttachment(a)
		}
		e.buf.WriteByte(']')
	}
	e.buf.WriteByte('}')
	if e.err != nil {
		return e.err
	}
	_, err := e.buf.WriteTo(w)
	return err
}

func (e *taskEncoder) addAttachment(wire []byte) {
	shared, wire := e.cut(wire, attachmentNetworkField)
	var attachment api.NetworkAttachment
	e.check(proto.Unmarshal(wire, &attachment))
	e.buf.WriteString(`{"Network":`)
	e.buf.Write(convertOnce(e, e.networks, shared, convert.TaskNetwork))
	if addresses := convert.TaskAddresses(&attachment); addresses != nil {
		e.buf.WriteString(`,"Addresses":`)
		e.check(newEncoder(&e.buf).Encode(addresses))
	}
	e.buf.WriteByte('}')
}

// convertOnce returns the JSON for a singular field that cut has extracted.
func convertOnce[M proto.Message, D any](e *taskEncoder, cache map[string][]byte, field [][]byte, toDocker func(M) D) []byte {
	var wire []byte
	if len(field) > 0 {
		wire = field[0]
	}
	if text, ok := cache[string(wire)]; ok {
		return text
	}
	var m M
	m = m.ProtoReflect().New().Interface().(M)
	e.check(proto.Unmarshal(wire, m))
	text, err := marshal(toDocker(m))
	e.check(err)
	cache[string(wire)] = text
	return text
}
