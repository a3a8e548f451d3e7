package output

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// Object is a swarm object with an ID.
type Object interface {
	proto.Message
	GetId() string
}

// Annotated is an object whose spec has a name and labels.
type Annotated[S AnnotatedSpec] interface {
	Object
	GetSpec() S
}

// AnnotatedSpec is a spec with a name and labels.
type AnnotatedSpec interface{ GetAnnotations() *api.Annotations }

// SpecName returns the name in an object's spec.
func SpecName[T Annotated[S], S AnnotatedSpec](o T) string {
	return o.GetSpec().GetAnnotations().GetName()
}

// SpecLabels returns the labels in an object's spec.
func SpecLabels[T Annotated[S], S AnnotatedSpec](o T) map[string]string {
	return o.GetSpec().GetAnnotations().GetLabels()
}
