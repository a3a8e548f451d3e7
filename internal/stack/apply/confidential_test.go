package apply_test

import (
	"fmt"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/specdiff"
	"skep/internal/stack/stacktest"
	"skep/store"
)

func TestNoFieldOfAPlanShowsAPlantedValue(t *testing.T) {
	t.Parallel()
	stacktest.ExpectPlantedValueHidden(t, func(s *store.Snapshot, db, before, after *api.ServiceSpec) string {
		r := apply.NewRequest(&skep.StackOptions{})
		r.Services = []*skep.StackService{{Spec: db}, {Spec: after}}
		changes := specdiff.Services(s, before, after)
		specdiff.Hide(changes, apply.NewDeployment(r, nil, nil).ConfidentialValues(s, after, before), false)
		return fmt.Sprint(changes)
	})
}
