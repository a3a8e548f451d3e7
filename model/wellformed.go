package model

import (
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
)

// MaxDuration bounds every duration in a spec, so that sums of a few never overflow.
const MaxDuration = 100 * 365 * 24 * time.Hour

// stopGraceField is the only duration that may be negative, which Docker interprets as waiting
// indefinitely for the container to exit.
const stopGraceField = "docker.swarmkit.v1.ContainerSpec.stop_grace_period"

// CheckWellFormed applies the checks common to all specs: enum values are known, durations are
// between 0 and MaxDuration, floats are finite and strings are UTF-8. what prefixes the field
// path in errors. A nil message is valid.
func CheckWellFormed(what string, m proto.Message) error {
	if m == nil || !m.ProtoReflect().IsValid() {
		return nil
	}
	if f := checkMessage(m.ProtoReflect()); f != nil {
		return Errorf(Invalid, "%s.%s %s", what, f.path, f.text)
	}
	return nil
}

// violation describes an invalid value. Its path is built as the recursion unwinds.
type violation struct{ path, text string }

func (v *violation) under(name string) *violation {
	if v == nil {
		return nil
	}
	if v.path == "" {
		v.path = name
	} else {
		v.path = name + "." + v.path
	}
	return v
}

func checkMessage(m protoreflect.Message) *violation {
	if !m.IsValid() { // a nil list element, which only in-process callers can pass
		return &violation{text: "must not be nil"}
	}
	if d, ok := m.Interface().(*durationpb.Duration); ok {
		return checkDuration(d)
	}
	fields := m.Descriptor().Fields() // in order, so that the same spec gives the same error
	for i := range fields.Len() {
		field := fields.Get(i)
		if !m.Has(field) {
			continue
		}
		if f := checkField(field, m.Get(field)); f != nil {
			return f.under(string(field.Name()))
		}
	}
	return nil
}

func checkField(field protoreflect.FieldDescriptor, v protoreflect.Value) *violation {
	switch {
	case field.IsMap():
		var found *violation
		v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
			if found = checkValue(field.MapKey(), k.Value()); found == nil {
				found = checkValue(field.MapValue(), v)
			}
			return found == nil
		})
		return found
	case field.IsList():
		list := v.List()
		for i := range list.Len() {
			if f := checkValue(field, list.Get(i)); f != nil {
				return f.under(strconv.Itoa(i))
			}
		}
		return nil
	}
	return checkValue(field, v)
}

func checkValue(field protoreflect.FieldDescriptor, v protoreflect.Value) *violation {
	switch field.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		if d, ok := v.Message().Interface().(*durationpb.Duration); ok && field.FullName() == stopGraceField && d.IsValid() {
			return checkDuration(durationpb.New(d.AsDuration().Abs()))
		}
		return checkMessage(v.Message())
	case protoreflect.EnumKind:
		if field.Enum().Values().ByNumber(v.Enum()) == nil {
			return &violation{text: "is " + strconv.Itoa(int(v.Enum())) + ", which is unknown to this version: use one of the values of " + string(field.Enum().Name())}
		}
	case protoreflect.StringKind:
		if !utf8.ValidString(v.String()) {
			return &violation{text: "is not valid UTF-8"}
		}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		if math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0) {
			return &violation{text: "must be a finite number"}
		}
	}
	return nil
}

func checkDuration(d *durationpb.Duration) *violation {
	switch {
	case d.CheckValid() != nil:
		return &violation{text: "is not a valid duration: seconds and nanoseconds are out of range or have different signs"}
	case d.GetSeconds() < 0 || d.GetNanos() < 0:
		return &violation{text: "must not be negative"}
	case d.GetSeconds() > int64(MaxDuration/time.Second):
		return &violation{text: "must not exceed 100 years"}
	}
	return nil
}
