package shippedserver

import (
	"context"
	"encoding/json"
	"io"

	"skep/api/skep"
	"skep/internal/images/imageconfig"
	"skep/internal/images/shipped"
	"skep/internal/state"
	"skep/store/collection"
)

// Volumes returns the paths that a shipped image declares with VOLUME, and the fingerprints of the examined paths. It
// returns nil if this manager cannot read the image.
func (s *Server) Volumes(ctx context.Context, name string, examined []string) *skep.ImageVolumes {
	image, _ := collection.ShippedImages().Get(s.Store.Read(), state.ShippedImageID(name))
	variants := shipped.Variants(image)
	var config struct{ Config imageconfig.Config }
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
	fingerprints, err := imageconfig.Fingerprints(examined, len(digests), open)
	if err != nil {
		return nil
	}
	volumes := imageconfig.Volumes(config.Config)
	volumes.Fingerprints = fingerprints
	return volumes
}
