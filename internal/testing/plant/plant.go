package plant

import (
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api/skep"
)

// Path leads from a message to one of its strings, lists of strings, or maps of strings.
type Path []protoreflect.FieldDescriptor

// Last returns the text field.
func (p Path) Last() protoreflect.FieldDescriptor { return p[len(p)-1] }

func (p Path) String() string {
	var names []string
	for _, field := range p {
		names = append(names, string(field.Name()))
	}
	return strings.Join(names, ".")
}

// Each yields a copy of base for each text field at any depth, with text in that field. A map gets it
// as a key and as a value. An Any holds a process spec.
func Each[M proto.Message](base M, text string) iter.Seq2[Path, M] {
	return func(yield func(Path, M) bool) {
		for _, path := range paths(base.ProtoReflect().Descriptor(), nil) {
			planted := proto.CloneOf(base)
			set(planted.ProtoReflect(), path, text)
			if !yield(path, planted) {
				return
			}
		}
	}
}

func paths(m protoreflect.MessageDescriptor, parent Path) []Path {
	if m.FullName() == proto.MessageName(&anypb.Any{}) {
		m = (&skep.ProcessSpec{}).ProtoReflect().Descriptor()
	}
	var all []Path
	for i := range m.Fields().Len() {
		field := m.Fields().Get(i)
		path, element := append(slices.Clone(parent), field), field
		if field.IsMap() {
			element = field.MapValue()
		}
		switch {
		case element.Kind() == protoreflect.StringKind:
			all = append(all, path)
		case element.Message() != nil && !slices.Contains(parent, field):
			all = append(all, paths(element.Message(), path)...)
		}
	}
	return all
}

func set(m protoreflect.Message, path Path, text string) {
	if payload, ok := m.Interface().(*anypb.Any); ok {
		process := &skep.ProcessSpec{}
		set(process.ProtoReflect(), path, text)
		if err := payload.MarshalFrom(process); err != nil {
			panic(err)
		}
		return
	}
	field, value := path[0], protoreflect.ValueOfString(text)
	switch {
	case len(path) > 1:
		set(Child(m, field), path[1:], text)
	case field.IsMap():
		m.Mutable(field).Map().Set(value.MapKey(), value)
	case field.IsList():
		m.Mutable(field).List().Append(value)
	default:
		m.Set(field, value)
	}
}

// MapKey is the key under which a path enters a map of messages.
const MapKey = "planted"

// Child returns the message through which a path leaves m at field, and creates it if necessary.
func Child(m protoreflect.Message, field protoreflect.FieldDescriptor) protoreflect.Message {
	switch value := m.Mutable(field); {
	case field.IsMap():
		return value.Map().Mutable(protoreflect.ValueOfString(MapKey).MapKey()).Message()
	case !field.IsList():
		return value.Message()
	case value.List().Len() == 0:
		return value.List().AppendMutable().Message()
	default:
		return value.List().Get(0).Message()
	}
}
