package audit

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api"
	"skep/internal/access/rights"
	"skep/model"
	"skep/store"
)

// minPrefix is the length from which the prefix of an ID is no coincidence.
const minPrefix = 8

// hiddenTarget describes an object or stack that a request names and c may not see, or returns "". The
// caller is told that it does not exist, so no error shows the attempt.
//
// It follows the names of fields rather than methods, so it also covers new requests.
func hiddenTarget(c *rights.Caller, s *store.Snapshot, request proto.Message) string {
	search := search{caller: c, snapshot: s, request: strings.ToLower(string(proto.MessageName(request).Name()))}
	return search.in(request.ProtoReflect())
}

type search struct {
	caller   *rights.Caller
	snapshot *store.Snapshot
	request  string // the name of its type, in lower case
}

func (s search) in(m protoreflect.Message) (found string) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch name := string(field.Name()); {
		case field.IsMap():
			if name == "labels" {
				found = s.stack(v.Map().Get(protoreflect.ValueOfString(model.StackLabel).MapKey()))
			}
		case name == "filters", name == "selector", name == "task":
			if field.Message() != nil && !field.IsList() {
				found = s.in(v.Message())
			}
		case field.Kind() != protoreflect.StringKind:
		case field.IsList():
			for i := 0; i < v.List().Len() && found == ""; i++ {
				found = s.object(name, v.List().Get(i).String())
			}
		default:
			found = s.object(name, v.String())
		}
		return found == ""
	})
	return found
}

// stack checks the value of a filter for the label of stacks, which is invalid if there is no such filter.
func (s search) stack(label protoreflect.Value) string {
	if !label.IsValid() || label.String() == "" || s.caller.Deploys(label.String()) {
		return ""
	}
	for service := range s.snapshot.Services.All() {
		if rights.SubjectOf(service).Stack == label.String() {
			return "stack " + label.String()
		}
	}
	return ""
}

// object checks the value of a field. Clients try a name as an ID first, so either may be in any field.
func (s search) object(field, ref string) string {
	isPrefix := field == "id_prefixes"
	refersTo := func(kind store.Kind) bool {
		name := kind.String()
		return field == name+"_id" || field == name+"_ids" ||
			(field == "names" || isPrefix) && s.request == "list"+name+"srequest"
	}
	switch {
	case refersTo(store.KindService):
		return hiddenIn(s, s.snapshot.Services, ref, isPrefix)
	case refersTo(store.KindTask):
		return hiddenIn(s, s.snapshot.Tasks, ref, isPrefix)
	case refersTo(store.KindNetwork):
		return hiddenIn(s, s.snapshot.Networks, ref, isPrefix)
	case refersTo(store.KindSecret):
		return hiddenIn(s, s.snapshot.Secrets, ref, isPrefix)
	case refersTo(store.KindConfig):
		return hiddenIn(s, s.snapshot.Configs, ref, isPrefix)
	}
	return ""
}

func hiddenIn[T store.Object](s search, table store.Table[T], ref string, isPrefix bool) string {
	if !isPrefix {
		o, ok := table.Get(ref)
		if !ok {
			o, ok = table.Named(ref)
		}
		if ok {
			return s.describeIfHidden(o)
		}
	} else if len(ref) >= minPrefix {
		for o := range table.All() {
			if strings.HasPrefix(o.GetId(), ref) {
				return s.describeIfHidden(o)
			}
		}
	}
	return ""
}

func (s search) describeIfHidden(o store.Object) string {
	if t, ok := o.(*api.Task); ok {
		if service, ok := s.snapshot.Services.Get(t.GetServiceId()); ok {
			o = service
		}
	}
	switch subject := rights.SubjectOf(o); {
	case s.caller.Sees(subject):
		return ""
	case subject.Stack != "":
		return fmt.Sprintf("%s %s of stack %s", subject.Kind, subject.Name, subject.Stack)
	case subject.Kind == store.KindNetwork: // clients look up the ingress network on their own
		return ""
	default:
		return fmt.Sprintf("%s %s", subject.Kind, subject.Name)
	}
}
