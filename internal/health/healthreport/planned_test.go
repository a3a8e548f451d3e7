package healthreport_test

import (
	"testing"

	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

func TestStopForAMoveOrARestoreIsNoWarningUnlessItLasts(t *testing.T) {
	t.Parallel()
	from, to := &skep.MoveEndpoint{NodeId: "a", Hostname: "a"}, &skep.MoveEndpoint{NodeId: "b", Hostname: "b"}
	for name, begin := range map[string]func(*store.Tx) error{
		"move": func(tx *store.Tx) error {
			return collection.VolumeMoves().Put(tx, &skep.VolumeMove{
				Id: "1", From: from, To: to, Phase: skep.VolumeMove_STOPPING, Volumes: []*skep.MovedVolume{{Name: "data"}},
			})
		},
		"restore": func(tx *store.Tx) error {
			return collection.VolumeRestores().Put(tx, &skep.VolumeRestore{
				Id: "1", From: from, To: from, Phase: skep.VolumeRestore_STOPPING, Data: []*skep.NodeData{{Name: "data"}},
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.Do(t, begin)
			w.run("service db local=data; wait 4m")
			if r := w.report(); r.State != skep.ClusterHealthResponse_HEALTHY || r.Headline != "Service db has no running task yet." {
				t.Errorf("after 4 minutes: %s %v", r.Headline, r.Problems)
			}
			w.run("wait 2m")
			if r := w.report(); r.Headline != "Service db is down." {
				t.Errorf("after 6 minutes: %s %v", r.Headline, r.Problems)
			}
		})
	}
}
