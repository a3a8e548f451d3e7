package docker

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/client"

	"skep/api"
)

// pull gets the image of a container, unless it is there and its name says exactly which it is. Whether the
// task can do without the registry shows when the container is made.
func (e *Executor) pull(ctx context.Context, spec *api.ContainerSpec) error {
	image := spec.GetImage()
	had := e.imageID(ctx, image)
	e.used(had)
	if had != "" && exact(image) {
		return nil
	}
	e.tidy(ctx)
	doing := "pull image " + image
	answer, err := e.engine.ImagePull(ctx, image, client.ImagePullOptions{RegistryAuth: spec.GetPullOptions().GetRegistryAuth()})
	if err != nil {
		return explain(ctx, doing, err)
	}
	layers := progress{log: e.log.With(slog.String("image", image)), next: time.Now().Add(progressEvery)}
	for message, err := range answer.JSONMessages(ctx) {
		if err != nil {
			return explain(ctx, doing, err)
		}
		if message.Error != nil {
			return fmt.Errorf("%s: %s", doing, message.Error.Message)
		}
		layers.note(message)
	}
	if has := e.imageID(ctx, image); has != had {
		e.brought(has)
	}
	return nil
}

// exact reports whether a name says by its digest which image it means.
func exact(image string) bool {
	name, err := reference.ParseNormalizedNamed(image)
	_, digested := name.(reference.Digested)
	return err == nil && digested
}

const progressEvery = 10 * time.Second

// progress tells how far a long pull is.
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
	p.next = time.Now().Add(progressEvery)
	var current, total int64
	for _, layer := range p.layers {
		current, total = current+layer.Current, total+layer.Total
	}
	p.log.Info("pulling image", slog.Int64("bytes", current), slog.Int64("of", total))
}
