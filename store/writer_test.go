package store

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/testing/badinput"
)

// What is written by hand is what the protobuf runtime writes, to the byte and with the same refusals.
func TestATaskIsWrittenAsTheRuntimeWritesIt(t *testing.T) {
	t.Parallel()
	full := &api.Task{}
	badinput.Fill(full.ProtoReflect(), 4, "x")
	usual := proto.CloneOf(full) // without what is left to the runtime
	usual.Status.PortStatus, usual.Annotations.Labels, usual.Annotations.Indices = nil, nil, nil
	n := 0
	for _, like := range []*api.Task{full, usual} {
		for _, m := range []proto.Message{like, like.Meta, like.Meta.Version, like.Meta.CreatedAt, like.Annotations, like.Status, like.Status.GetContainer()} {
			m.ProtoReflect().SetUnknown([]byte{0xf8, 0x07, 1}) // field 127, which a newer manager may know
			check(t, string(m.ProtoReflect().Descriptor().Name())+" with an unknown field", proto.CloneOf(like))
			m.ProtoReflect().SetUnknown(nil)
		}
		like.Spec, like.ServiceAnnotations = nil, nil // the encoder writes them, as tasks share them
		for what, mutant := range badinput.Mutants(like) {
			check(t, what, mutant)
			n++
		}
	}
	if n < 200 {
		t.Errorf("only %d tasks were compared", n)
	}
}

func TestAConfigIsWrittenAsTheRuntimeWritesIt(t *testing.T) {
	t.Parallel()
	full := &api.Config{}
	badinput.Fill(full.ProtoReflect(), 4, "x")
	usual := proto.CloneOf(full)
	usual.Spec.Templating, usual.Spec.Annotations.Labels, usual.Spec.Annotations.Indices = nil, nil, nil
	n := 0
	for _, like := range []*api.Config{full, usual} {
		for _, m := range []proto.Message{like, like.Meta, like.Spec, like.Spec.Annotations} {
			m.ProtoReflect().SetUnknown([]byte{0xf8, 0x07, 1})
			check(t, string(m.ProtoReflect().Descriptor().Name())+" with an unknown field", proto.CloneOf(like))
			m.ProtoReflect().SetUnknown(nil)
		}
		for what, mutant := range badinput.Mutants(like) {
			check(t, what, mutant)
			n++
		}
	}
	if n < 50 {
		t.Errorf("only %d configs were compared", n)
	}
}

func check(t *testing.T, what string, m proto.Message) {
	t.Helper()
	var w writer
	switch m := m.(type) {
	case *api.Task:
		m.Spec, m.ServiceAnnotations = nil, nil
		w.task(m)
	case *api.Config:
		w.config(m)
	}
	want, refused := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if (w.err != nil) != (refused != nil) {
		t.Errorf("%s: got the error %v, want %v", what, w.err, refused)
	} else if refused == nil && !bytes.Equal(w.b, want) {
		t.Errorf("%s: got %x, want %x", what, w.b[:min(len(w.b), 200)], want[:min(len(want), 200)])
	}
}
