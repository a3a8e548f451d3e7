package plan_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

func holding(s *skep.StackService) { s.Spec.Annotations.Labels[state.LocalDataLabel] = "hold" }

func TestAnImageVolumeDoesNotTakeThePathOfDataUnasked(t *testing.T) {
	t.Parallel()
	for source, kind := range map[string]api.Mount_Type{"app_own": api.Mount_VOLUME, "/srv/db": api.Mount_BIND} {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(holding, mounting(kind, source, "/var/db")))
		parent := mounting(kind, source, "/var")
		expectDataLoss(t, f.MustPlan(imageDB(holding, parent)), "app_db:/var/db: it would start with an empty volume at /var/db", source+" there")

		imageWithOtherPath := func(s *skep.StackService) { s.MountFacts.Image.Paths = []string{"/var"} }
		expectDataLoss(t, f.MustPlan(imageDB(holding, parent, imageWithOtherPath)))

		// The loss is accepted once.
		f.MustApply(imageDB(holding, parent))
		expectDataLoss(t, f.MustPlan(imageDB(holding, parent, newLevel)))
	}
}

func TestEachTargetOfAVolumeIsComparedOnce(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	scaled := func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 2 }
	first := mounting(api.Mount_VOLUME, "app_own", "/backup")
	f.MustApply(imageDB(holding, scaled, first, mounting(api.Mount_VOLUME, "app_own", "/var/db")))
	expectDataLoss(t, f.MustPlan(imageDB(holding, scaled, first)), "app_db:/var/db: ")
}

func TestARemovedServiceDoesNotExchangeItsImageVolumeUnasked(t *testing.T) {
	t.Parallel()
	mistyped, corrected := mounting(api.Mount_VOLUME, "app_own", "/var/bd"), mounting(api.Mount_VOLUME, "app_own", "/var/db")
	for _, isRenewed := range []bool{false, true} {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(mistyped))
		if isRenewed {
			f.MustApply(imageDB(mistyped, renewed("20261231235959")))
		}
		removeServices(t, f)
		expectDataLoss(t, f.MustPlan(imageDB(corrected)), "without its data in volume app_db.1.var.db", "mount volume app_own at /var/db instead")
		expectDataLoss(t, f.MustPlan(imageDB(mistyped)))
		expectDataLoss(t, f.MustPlan(imageDB()))
		expectDataLoss(t, f.MustPlan(imageDB(mistyped, mounting(api.Mount_TMPFS, "", "/var/db"))))

		// The loss is accepted once.
		f.MustApply(imageDB(corrected))
		removeServices(t, f)
		expectDataLoss(t, f.MustPlan(imageDB(corrected)))
	}
}

func TestAVolumeOnOtherStorageIsNotDisplacedUnasked(t *testing.T) {
	t.Parallel()
	nfsAt := func(target string) func(*skep.StackService) {
		return func(s *skep.StackService) {
			driver := &api.Driver{Name: "local", Options: map[string]string{"type": "nfs", "o": "addr=192.0.2.1", "device": ":/db"}}
			mounting(api.Mount_VOLUME, "app_own", target)(s)
			s.Spec.Task.GetContainer().Mounts[0].VolumeOptions = &api.Mount_VolumeOptions{DriverConfig: driver}
		}
	}
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(nfsAt("/var/db")))
	expectDataLoss(t, f.MustPlan(imageDB(nfsAt("/var/bd"))), "app_db:/var/db: ", "no longer mount volume app_own there")
}

func TestAnImageVolumeThatReturnsIsNotCalledEmpty(t *testing.T) {
	t.Parallel()
	mistyped, corrected := mounting(api.Mount_VOLUME, "app_own", "/var/bd"), mounting(api.Mount_VOLUME, "app_own", "/var/db")
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(holding, mistyped))
	f.MustApply(imageDB(holding, corrected))
	expectDataLoss(t, f.MustPlan(imageDB(holding, mistyped)), "the older data in volume app_db.1.var.db at /var/db")
}

func TestARemovedServiceDoesNotReturnToAnEarlierVolumeUnasked(t *testing.T) {
	t.Parallel()
	earlier := mounting(api.Mount_VOLUME, "app_own", "/var/db")
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(holding, earlier))
	f.MustApply(imageDB(holding))
	removeServices(t, f)
	expectDataLoss(t, f.MustPlan(imageDB(holding, earlier)), "app_db.1.var.db: ", "the older data in volume app_own")
	expectDataLoss(t, f.MustPlan(imageDB(holding)))
}

func TestARemovedServiceKeepsAnImageVolumeThatItsNewImageLacks(t *testing.T) {
	t.Parallel()
	parent := mounting(api.Mount_VOLUME, "app_own", "/var")
	newImage := func(s *skep.StackService) { s.MountFacts.Image.Paths = []string{"/var"} }
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(parent))
	removeServices(t, f)
	expectDataLoss(t, f.MustPlan(imageDB(parent, newImage)), "app_db.1.var.db: ", "nothing declares", `'name: "`+imageVolume+`"'`)
	expectDataLoss(t, f.MustPlan(imageDB(parent, newImage, mounting(api.Mount_VOLUME, imageVolume, "/var/db"))))

	// The loss is accepted once.
	f.MustApply(imageDB(parent, newImage))
	removeServices(t, f)
	expectDataLoss(t, f.MustPlan(imageDB(parent, newImage)))
}

func TestARemovedServiceNeedsItsImageToGetItsImageVolume(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB())
	removeServices(t, f)
	expectDataLoss(t, f.MustPlan(imageDB(uninspected)), "app_db.1.var.db: ", "its image cannot be read")

	unbuilt := func(s *skep.StackService) { s.Spec.Task.GetContainer().Image = "db" + state.UnbuiltTag }
	expectDataLoss(t, f.MustPlan(imageDB(uninspected, unbuilt)))
}

func TestAnExistingVolumeDoesNotReplaceTheImageVolumeOfARemovedServiceUnasked(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB())
	removeServices(t, f)
	f.Report("n0", &skep.ReportedVolume{Name: "app_db.1.var.db"}, &skep.ReportedVolume{Name: "app_own"})
	expectDataLoss(t, f.MustPlan(imageDB(holding, declaredVolume)), "app_db.1.var.db: ", "mount volume app_own at /var/db instead")
}

// A restore leaves such claims.
func TestAnImageVolumeWithoutAServiceIsNotExchangedUnasked(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(mounting(api.Mount_VOLUME, "app_own", "/var/bd")))
	removeServices(t, f)
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		for _, c := range claims.List(tx.Snapshot) {
			c = proto.CloneOf(c)
			c.ServiceId = ""
			if err := collection.VolumeClaims().Put(tx, c); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	expectDataLoss(t, f.MustPlan(imageDB(mounting(api.Mount_VOLUME, "app_own", "/var/db"))), "app_db.1.var.db: ")
}
