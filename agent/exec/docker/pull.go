package docker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/client"

	"skep/api"
)

// pull pulls the container's image, unless it is given by ID, or by digest and already present.
// After an error the caller may still use a local image.
func (e *Executor) pull(ctx context.Context, spec *api.ContainerSpec) error {
	image := spec.GetImage()
	before := e.imageID(ctx, image)
	e.markUsed(before)
	if isImageID(image) || before != "" && hasDigest(image) {
		return nil
	}
	e.pruneImages(ctx)
	operation := "pull image " + image
	response, err := e.engine.Current(ctx).ImagePull(ctx, image,
		client.ImagePullOptions{RegistryAuth: spec.GetPullOptions().GetRegistryAuth()})
	if err != nil {
		return engineError(ctx, operation, err)
	}
	layers := progress{log: e.log.With(slog.String("image", image)), next: time.Now().Add(progressInterval)}
	for message, err := range response.JSONMessages(ctx) {
		if err != nil {
			return engineError(ctx, operation, err)
		}
		if message.Error != nil {
			return fmt.Errorf("%s: %s", operation, message.Error.Message)
		}
		layers.note(message)
	}
	if after := e.imageID(ctx, image); after != before {
		e.markPulled(after)
	}
	return nil
}

// isImageID reports whether image is a local image ID, which no registry can resolve.
func isImageID(image string) bool {
	id, prefixed := strings.CutPrefix(image, "sha256:")
	return (prefixed || len(id) == 64) && strings.Trim(id, "0123456789abcdef") == ""
}

// hasDigest reports whether an image reference includes a digest.
func hasDigest(image string) bool {
	name, err := reference.ParseNormalizedNamed(image)
	_, digested := name.(reference.Digested)
	return err == nil && digested
}

const progressInterval = 10 * time.Second

// progress periodically logs the progress of a long pull.
type progress struct {
	log    *slog.Logger
	next   time.Time
	layers map[string]*jsonstream.Progress
}

func (p *progress) note(m jsonstream.Message) {
	if m.Status != "Downloading" || m.Progress == nil {
		return
	}
	if p.layers == nil {
		p.layers = make(map[string]*jsonstream.Progress)
	}
	p.layers[m.ID] = m.Progress
	if time.Now().Before(p.next) {
		return
	}
	p.next = time.Now().Add(progressInterval)
	var current, total int64
	for _, layer := range p.layers {
		current, total = current+layer.Current, total+layer.Total
	}
	p.log.Info("pulling image", slog.Int64("bytes", current), slog.Int64("of", total))
}
