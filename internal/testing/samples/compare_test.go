package samples

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// byID returns the objects of a list.
func byID(list *api.StoreSnapshot) map[string]store.Object {
	all := map[string]store.Object{}
	index(all, list.Clusters)
	index(all, list.Nodes)
	index(all, list.Services)
	index(all, list.Tasks)
	index(all, list.Networks)
	index(all, list.Secrets)
	index(all, list.Configs)
	index(all, list.Volumes)
	index(all, list.Extensions)
	index(all, list.Resources)
	return all
}

func index[T store.Object](all map[string]store.Object, objects []T) {
	for _, o := range objects {
		// An extension and a resource of Skep's own can have the same ID.
		all[string(o.ProtoReflect().Descriptor().Name())+" "+o.GetId()] = o
	}
}

// A view returns the part of an object that a test compares.
type view func(store.Object) proto.Message

// stored leaves out what the API hides, and what it adds to a stored object.
func stored(o store.Object) proto.Message {
	switch o := o.(type) {
	case *api.Cluster:
		shown := model.RedactCluster(o)
		return &api.Cluster{Id: o.Id, Meta: o.Meta, Spec: shown.Spec, RootCa: shown.RootCa}
	case *api.Node:
		node := proto.CloneOf(o)
		node.ManagerStatus = nil
		return node
	case *api.Secret:
		return model.RedactSecret(o)
	case *api.Resource:
		return state.Redacted(o)
	}
	return o
}

// compare checks that got has each object of want. It compares texts, in which a payload appears with the names of its fields.
func compare(t *testing.T, got, want *api.StoreSnapshot, part view) {
	t.Helper()
	found := byID(got)
	for id, object := range byID(want) {
		if found[id] == nil {
			t.Errorf("%s is lost: %v", id, object)
			continue
		}
		gotText, wantText := prototext.Format(part(found[id])), prototext.Format(part(object))
		if gotText != wantText {
			t.Errorf("%s has changed to:\n%s\nfrom:\n%s", id, gotText, wantText)
		}
	}
}

// checkConfidential checks the values that the API does not show.
func checkConfidential(t *testing.T, got *api.StoreSnapshot) {
	t.Helper()
	for _, secret := range got.Secrets {
		if !bytes.Equal(secret.Spec.Data, []byte("password")) {
			t.Errorf("secret %s has the data %q", secret.Id, secret.Spec.Data)
		}
	}
	values := map[string]string{state.RegistryLoginKind: "sample-login", state.ReceiverKind: "sample-receiver"}
	for _, r := range got.Resources {
		if !state.Reserved(r.Kind) || r.Payload == nil {
			continue
		}
		payload, err := r.Payload.UnmarshalNew()
		if err != nil {
			t.Errorf("resource %s is unreadable: %v", r.Id, err)
			continue
		}
		known := proto.Clone(payload)
		check(t, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(r.Payload.Value, known))
		if !proto.Equal(known, payload) {
			t.Errorf("resource %s has fields that this code does not know: %v", r.Id, payload)
		}
		if !strings.Contains(prototext.Format(payload), values[r.Kind]) {
			t.Errorf("resource %s lacks %q: %v", r.Id, values[r.Kind], payload)
		}
	}
}
