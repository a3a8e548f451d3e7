package store

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// maxSharedBytes bounds the decoder's cache of shared task fields, in encoded bytes.
const maxSharedBytes = 4 << 20

// Field numbers of InternalRaftRequest, StoreAction and Task.
const (
	requestID     protowire.Number = 1
	requestAction protowire.Number = 2
	actionKind    protowire.Number = 1
	taskSpec      protowire.Number = 3
	taskService   protowire.Number = 8 // service_annotations
)

// Actions are decoded in two steps. The parser does most of the work and can run in
// parallel. The decoder then fills in shared task fields, in log order.
//
// The envelope is parsed by hand so that a spec shared by many tasks is decoded only
// once. That halves the CPU time of restarting a manager with 100,000 tasks.

// decoded is a parsed StoreAction.
type decoded struct {
	action api.StoreActionKind
	kind   Kind
	object Object
	// encoded holds the raw task fields that decoder.complete fills in.
	encoded struct{ spec, service []byte }
	spec    *sharedField[*api.TaskSpec]
	service *sharedField[*api.Annotations]
}

// parser holds one goroutine's scratch buffer.
type parser struct{ task []byte }

// decodeEntry parses an entry's actions. Unknown envelope fields, actions and kinds are
// errors, because skipping them would make replicas diverge. Unknown fields inside
// objects are preserved.
func (d *parser) decodeEntry(data []byte) (actions []decoded, err error) {
	for len(data) > 0 {
		num, typ, n := protowire.ConsumeTag(data)
		if n < 0 {
			return nil, fmt.Errorf("decode: %w", protowire.ParseError(n))
		}
		data = data[n:]
		switch {
		case num == requestID && typ == protowire.VarintType:
			_, n = protowire.ConsumeVarint(data)
		case num == requestAction && typ == protowire.BytesType:
			var body []byte
			if body, n = protowire.ConsumeBytes(data); n >= 0 {
				a, err := d.decodeAction(body)
				if err != nil {
					return nil, fmt.Errorf("action %d: %w", len(actions)+1, err)
				}
				actions = append(actions, a)
			}
		default:
			return nil, fmt.Errorf("decode: unknown field %d; a newer manager wrote it", num)
		}
		if n < 0 {
			return nil, fmt.Errorf("decode: %w", protowire.ParseError(n))
		}
		data = data[n:]
	}
	return actions, nil
}

func (d *parser) decodeAction(data []byte) (a decoded, err error) {
	for len(data) > 0 {
		num, typ, n := protowire.ConsumeTag(data)
		if n < 0 {
			return a, protowire.ParseError(n)
		}
		data = data[n:]
		kind := kindOfTarget(num)
		switch {
		case num == actionKind && typ == protowire.VarintType:
			var v uint64
			v, n = protowire.ConsumeVarint(data)
			a.action = api.StoreActionKind(v)
		case kind == 0 || typ != protowire.BytesType:
			return a, fmt.Errorf("unknown kind of object, field %d; a newer manager wrote it", num)
		case a.object != nil:
			return a, fmt.Errorf("it has both a %s and a %s", a.kind, kind)
		default:
			var body []byte
			if body, n = protowire.ConsumeBytes(data); n >= 0 {
				a.kind = kind
				if err = d.decodeObject(&a, body); err != nil {
					return a, fmt.Errorf("decode a %s: %w", kind, err)
				}
			}
		}
		if n < 0 {
			return a, protowire.ParseError(n)
		}
		data = data[n:]
	}
	switch {
	case a.object == nil:
		return a, fmt.Errorf("missing object")
	case a.object.GetId() == "":
		return a, fmt.Errorf("a %s without ID", a.kind)
	}
	switch a.action {
	case api.StoreActionKind_STORE_ACTION_CREATE, api.StoreActionKind_STORE_ACTION_UPDATE, api.StoreActionKind_STORE_ACTION_REMOVE:
		return a, nil
	}
	return a, fmt.Errorf("unknown action %d on %s %s; a newer manager wrote it", a.action, a.kind, a.object.GetId())
}

func (d *parser) decodeObject(a *decoded, data []byte) error {
	a.object = a.kind.object("")
	if a.kind == KindTask {
		if rest, ok := d.splitTask(a, data); ok {
			return proto.Unmarshal(rest, a.object)
		}
		a.encoded.spec, a.encoded.service = nil, nil
	}
	return proto.Unmarshal(data, a.object)
}

// splitTask moves a task's shared fields to a.encoded and returns the remaining bytes,
// which are valid until the next call. It returns false for malformed or unusual input,
// which the caller leaves to the protobuf runtime.
func (d *parser) splitTask(a *decoded, data []byte) (rest []byte, ok bool) {
	rest = d.task[:0]
	for len(data) > 0 {
		num, typ, n := protowire.ConsumeTag(data)
		if n < 0 {
			return nil, false
		}
		m := protowire.ConsumeFieldValue(num, typ, data[n:])
		if m < 0 {
			return nil, false
		}
		shared := &a.encoded.spec
		switch num {
		case taskService:
			shared = &a.encoded.service
			fallthrough
		case taskSpec:
			if typ != protowire.BytesType || *shared != nil {
				return nil, false
			}
			*shared, _ = protowire.ConsumeBytes(data[n:])
		default:
			rest = append(rest, data[:n+m]...)
		}
		data = data[n+m:]
	}
	d.task = rest
	return rest, true
}

// decoder caches task specs and service annotations by their encoded bytes.
type decoder struct {
	specs    map[string]*sharedField[*api.TaskSpec]
	services map[string]*sharedField[*api.Annotations]
	size     int // of the keys
	interner taskInterner
}

func newDecoder() *decoder {
	d := &decoder{}
	d.reset()
	return d
}

func (d *decoder) reset() {
	d.specs, d.services, d.size = map[string]*sharedField[*api.TaskSpec]{}, map[string]*sharedField[*api.Annotations]{}, 0
}

// sharedField is a decoded message shared by several tasks.
type sharedField[M sharable] struct {
	message  M
	resolved bool // message has been deduplicated against the state
}

type sharable interface {
	comparable
	proto.Message
}

// complete fills in a task's shared fields.
func (d *decoder) complete(a *decoded) error {
	if d.size > maxSharedBytes {
		d.reset()
	}
	t, ok := a.object.(*api.Task)
	if !ok {
		return nil
	}
	d.interner.intern(t)
	if data := a.encoded.spec; data != nil {
		if a.spec = d.specs[string(data)]; a.spec == nil {
			a.spec = &sharedField[*api.TaskSpec]{message: new(api.TaskSpec)}
			if err := proto.Unmarshal(data, a.spec.message); err != nil {
				return fmt.Errorf("decode a task's spec: %w", err)
			}
			d.specs[string(data)] = a.spec
			d.size += len(data)
		}
		t.Spec = a.spec.message
	}
	if data := a.encoded.service; data != nil {
		if a.service = d.services[string(data)]; a.service == nil {
			a.service = &sharedField[*api.Annotations]{message: new(api.Annotations)}
			if err := proto.Unmarshal(data, a.service.message); err != nil {
				return fmt.Errorf("decode the annotations of a task's service: %w", err)
			}
			d.services[string(data)] = a.service
			d.size += len(data)
		}
		t.ServiceAnnotations = a.service.message
	}
	a.encoded.spec, a.encoded.service = nil, nil
	return nil
}

// resolve returns the message to store. The first call prefers an equal candidate.
func (p *sharedField[M]) resolve(candidates ...M) M {
	if !p.resolved {
		p.message, p.resolved = dedup(p.message, candidates...), true
	}
	return p.message
}
