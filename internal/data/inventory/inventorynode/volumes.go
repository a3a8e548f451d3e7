package inventorynode

import (
	"context"
	"fmt"

	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/model"
)

// Volumes names the engine's volumes that have a driver or options. The options stay on the node,
// because they can hold passwords.
func (r *Reporter) Volumes(ctx context.Context) (*skep.NodeVolumes, error) {
	listed, err := r.Engine.Docker(ctx).VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return nil, fmt.Errorf("its engine failed to list them: %w", err)
	}
	list := &skep.NodeVolumes{}
	for _, v := range listed.Items {
		if model.IsDefinedVolume(v.Driver, v.Options) {
			list.Defined = append(list.Defined, v.Name)
		}
	}
	return list, nil
}
