package imageserver

import (
	"context"
	"encoding/json"
	"io"

	"skep/api/skep"
	"skep/internal/docker/declared"
	"skep/internal/docker/oci"
	"skep/internal/state"
	"skep/store/collection"
)

// Volumes returns the paths that a shipped image declares with VOLUME, or nil if the swarm does not have the image.
func (s *Server) Volumes(ctx context.Context, name string, mounted []string) *skep.ImageVolumes {
	image, _ := collection.ShippedImages().Get(s.Store.Read(), state.ShippedImageID(name))
	variants := oci.Variants(image)
	var config struct{ Config declared.Config }
	if len(variants) == 0 || json.Unmarshal(variants[0].Config, &config) != nil {
		return nil
	}
	digests := variants[0].Layers
	open := func(i int) (io.ReadCloser, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		r, w := io.Pipe()
		go func() { w.CloseWithError(s.Layers.Copy(w, digests[i], 0)) }()
		return r, nil
	}
	return declared.Volumes(config.Config, mounted, func(paths []string) []string {
		found, _ := declared.InLayers(paths, len(digests), open) // see the comment of that package
		return found
	})
}
