package model_test

import (
	"testing"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

func TestImagePruneSettingIsTrueOrFalse(t *testing.T) {
	t.Parallel()
	for value, valid := range map[string]bool{"true": true, "false": true, "daily": false, "": false} {
		labels := map[string]string{state.ImagePruneLabel: value}
		err := model.CheckCluster(&api.ClusterSpec{Annotations: &api.Annotations{Name: model.ClusterName, Labels: labels}})
		if (err == nil) != valid {
			t.Errorf("%q: got %v, want valid = %t", value, err, valid)
		}
	}
}
