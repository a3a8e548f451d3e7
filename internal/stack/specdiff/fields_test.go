package specdiff

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// eachLeaf calls try for every scalar field below m with a function that sets one of two values.
// The messages on the way exist during the call.
func eachLeaf(m protoreflect.Message, path string, try func(path string, set func(second bool))) {
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		name, saved := path+string(f.Name()), proto.Clone(m.Interface())
		switch {
		case f.IsMap():
			try(name, func(second bool) {
				m.Mutable(f).Map().Set(protoreflect.ValueOfString("key").MapKey(), sample(f.MapValue(), second))
			})
		case f.Message() != nil && f.IsList():
			eachLeaf(m.Mutable(f).List().AppendMutable().Message(), name+".", try)
		case f.Message() != nil:
			eachLeaf(m.Mutable(f).Message(), name+".", try)
		case f.IsList():
			try(name, func(second bool) { m.Mutable(f).List().Append(sample(f, second)) })
		default:
			try(name, func(second bool) { m.Set(f, sample(f, second)) })
		}
		proto.Reset(m.Interface())
		proto.Merge(m.Interface(), saved)
	}
}

func sample(f protoreflect.FieldDescriptor, second bool) protoreflect.Value {
	n := 0
	if second {
		n = 1
	}
	text := []string{"10.0.0.1", "10.0.0.2"}[n] // some fields must be addresses
	switch f.Kind() {
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(second)
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(f.Enum().Values().Get(n).Number())
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(text)
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(text))
	case protoreflect.FloatKind:
		return protoreflect.ValueOfFloat32(float32(n))
	case protoreflect.Int32Kind:
		return protoreflect.ValueOfInt32(int32(n))
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(n))
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(int64(n))
	default:
		return protoreflect.ValueOfUint64(uint64(n))
	}
}

// A field that the comparison missed would never be deployed, and one in the wrong section would be
// dropped when the stored task template is kept.
func TestEveryFieldIsCompared(t *testing.T) {
	t.Parallel()
	// Compose cannot express these, or the deployment derives them.
	skipped := []string{
		"annotations.indices", "task.attachment", "task.generic", "task.resource_references", "task.container.pull_options",
		"task.resources.limits.generic", "networks",
	}
	s := store.NewLocal(store.Config{}).Read()
	check := func(spec func() *api.ServiceSpec) func(string, func(bool)) {
		return func(path string, set func(bool)) {
			if slices.ContainsFunc(skipped, func(p string) bool { return strings.HasPrefix(path, p) }) ||
				strings.HasSuffix(path, "_id") || strings.HasSuffix(path, ".id") || path == "annotations.name" || path == "task.networks.addresses" {
				return
			}
			set(false)
			before := ServiceFields(s, spec())
			set(true)
			want := sectionService
			for prefix, section := range map[string]Section{"task.": SectionTask, "endpoint.": SectionEndpoint} {
				if strings.HasPrefix(path, prefix) {
					want = section
				}
			}
			if strings.HasPrefix(path, "task.placement.") {
				want = SectionPlacement
			}
			if changes := diff(before, ServiceFields(s, spec())); len(changes) == 0 || SectionOf(changes[0].Path) != want {
				t.Errorf("%s: got %v, want a change in section %d", path, changes, want)
			}
		}
	}
	spec, process := &api.ServiceSpec{}, &skep.ProcessSpec{}
	eachLeaf(spec.ProtoReflect(), "", check(func() *api.ServiceSpec { return spec }))
	eachLeaf(process.ProtoReflect(), "task.process.", check(func() *api.ServiceSpec {
		payload, err := anypb.New(process)
		if err != nil {
			t.Fatal(err)
		}
		return &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind, Payload: payload}}}}
	}))
}
