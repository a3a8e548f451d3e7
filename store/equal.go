package store

import (
	"reflect"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

// equalIgnoringMeta compares two objects of the same kind.
func equalIgnoringMeta(a, b Object) bool {
	if x, ok := a.(*api.Task); ok && progressed(x, b.(*api.Task)) {
		return false
	}
	x, y := model.Shallow(a), model.Shallow(b)
	setMeta(x, nil)
	setMeta(y, nil)
	// Skip fields that point to the same message, which most do after a shallow copy.
	vx, vy := reflect.ValueOf(x).Elem(), reflect.ValueOf(y).Elem()
	for i := range vx.NumField() {
		fx, fy := vx.Field(i), vy.Field(i)
		if fx.Kind() == reflect.Pointer && fx.CanSet() && fx.Pointer() == fy.Pointer() {
			fx.SetZero()
			fy.SetZero()
		}
	}
	return proto.Equal(x, y)
}

// progressed checks the fields that most task updates change. If it returns false, the
// tasks may still differ.
func progressed(a, b *api.Task) bool {
	x, y := a.GetStatus(), b.GetStatus()
	return x.GetState() != y.GetState() ||
		x.GetTimestamp().GetSeconds() != y.GetTimestamp().GetSeconds() ||
		x.GetTimestamp().GetNanos() != y.GetTimestamp().GetNanos() ||
		x.GetMessage() != y.GetMessage() ||
		x.GetErr() != y.GetErr() ||
		a.GetDesiredState() != b.GetDesiredState() ||
		a.GetNodeId() != b.GetNodeId()
}
