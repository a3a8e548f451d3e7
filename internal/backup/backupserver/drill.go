package backupserver

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/internal/backup/coverage"
	"skep/model"
	"skep/store"
)

var errDrill = model.Errorf(model.Precondition, "this swarm is a drill, and makes no backups: they would replace those of the original swarm; "+
	"if the original is lost, restore again without --drill")

// SetDrill records whether a restored swarm is a drill, which never writes to a repository.
func SetDrill(ctx context.Context, st *store.Store, drill bool) error {
	if coverage.IsDrill(st.Read()) == drill {
		return nil
	}
	return st.Update(ctx, func(tx *store.Tx) error {
		for _, cluster := range slices.Collect(tx.Clusters.All()) {
			cluster = proto.CloneOf(cluster)
			annotations := cluster.GetSpec().GetAnnotations()
			if annotations.Labels == nil {
				annotations.Labels = map[string]string{}
			}
			delete(annotations.Labels, coverage.DrillLabel)
			if drill {
				annotations.Labels[coverage.DrillLabel] = "true"
			}
			if err := tx.Update(cluster); err != nil {
				return err
			}
		}
		return nil
	})
}
