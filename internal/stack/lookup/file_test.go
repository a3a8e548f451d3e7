package lookup

import (
	"fmt"
	"slices"
	"testing"

	"skep/api"
	"skep/store"
)

func TestVersionsAreSortedByNumber(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	first := ConfigFile(&api.ConfigSpec{Annotations: &api.Annotations{Name: "conf"}})
	for i, name := range []string{"conf.v10", "conf", "conf.v2"} {
		config := &api.Config{Id: fmt.Sprint("c", i), Spec: first.AsVersion(name).ConfigSpec()}
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(config) }); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, version := range VersionsIn(s.Read())[first.Key()] {
		got = append(got, version.Name())
	}
	if want := []string{"conf", "conf.v2", "conf.v10"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
