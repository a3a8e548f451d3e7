package controlapi_test

import (
	"testing"

	"skep/api"
	"skep/internal/state"
	"skep/manager/controlapi"
	"skep/model"
)

// An encrypted network is rejected without kernel support, unless the check is overridden.
func TestEncryptedNetworkNeedsKernelSupport(t *testing.T) {
	t.Parallel()
	cannot := func() error { return model.Errorf(model.Precondition, "no ESP") }
	for name, test := range map[string]struct {
		options, labels map[string]string
		refused         bool
	}{
		"encrypted": {map[string]string{"encrypted": ""}, nil, true},
		"plain":     {map[string]string{"encrypted": "false"}, nil, false},
		"elsewhere": {map[string]string{"encrypted": "true"}, map[string]string{state.EncryptionLabel: "unchecked"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := controlapi.New(controlapi.Config{Store: newStore(t, cluster), NewID: func() string { return "new" }, CheckEncryption: cannot})
			_, err := s.CreateNetwork(t.Context(), &api.CreateNetworkRequest{Spec: &api.NetworkSpec{
				Annotations: &api.Annotations{Name: name, Labels: test.labels}, DriverConfig: &api.Driver{Name: "overlay", Options: test.options},
			}})
			if (err != nil) != test.refused || err != nil && model.KindOf(err) != model.Precondition {
				t.Errorf("CreateNetwork: %v; want error: %v", err, test.refused)
			}
		})
	}
}

func TestNetworkCannotBeNamedContainer(t *testing.T) {
	t.Parallel()
	for name, refused := range map[string]bool{"container": true, "shop_container": false, "containers": false} {
		s := controlapi.New(controlapi.Config{Store: newStore(t, cluster), NewID: func() string { return "new" }})
		_, err := s.CreateNetwork(t.Context(), &api.CreateNetworkRequest{Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: name}}})
		if (err != nil) != refused || err != nil && model.KindOf(err) != model.Invalid {
			t.Errorf("%s: got %v, want a refusal: %t", name, err, refused)
		}
	}
}
