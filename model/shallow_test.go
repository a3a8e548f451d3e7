package model_test

import (
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

func TestShallowCopiesEveryField(t *testing.T) {
	t.Parallel()
	for _, m := range []proto.Message{&api.Task{}, &api.Node{}} {
		all := reflect.ValueOf(m).Elem()
		for _, field := range all.Fields() {
			if field := field; field.CanSet() {
				field.Set(nonZero(field.Type()))
			}
		}
		m.ProtoReflect().SetUnknown([]byte{0xfa, 0x3f, 0}) // field 1023, empty
		was := proto.Clone(m)
		c := model.Shallow(m)
		if !proto.Equal(c, m) || !proto.Equal(m, was) {
			t.Errorf("the copy of %v is %v", m, c)
		}
		for i := range all.NumField() {
			if field := all.Field(i); field.CanSet() && reflect.ValueOf(c).Elem().Field(i).IsZero() {
				t.Errorf("%T: %s is missing", m, all.Type().Field(i).Name)
			}
		}
	}
}

// nonZero returns a non-zero value of the given type.
func nonZero(of reflect.Type) reflect.Value {
	switch of.Kind() {
	case reflect.Pointer:
		return reflect.New(of.Elem())
	case reflect.Slice:
		v := reflect.MakeSlice(of, 1, 1)
		v.Index(0).Set(nonZero(of.Elem()))
		return v
	case reflect.String:
		return reflect.ValueOf("x").Convert(of)
	}
	return reflect.ValueOf(1).Convert(of)
}
