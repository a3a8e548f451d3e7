package deployclient

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/imagechoice"
	"skep/internal/images/shipped"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/state"
)

// This file ships the images that were built or loaded on a node.

// nodeImages reads and ships each image of a node once, however many services use it.
type nodeImages struct {
	imageStep
	read    map[*skep.NodeTag]*shippedclient.Image
	shipped map[*skep.NodeTag]string
}

// shipHandBuilt returns the choices with the shipped image of each hand-built tag. It keeps an unused tag only if that
// has another image than the service.
func (s imageStep) shipHandBuilt(ctx context.Context, choices []imagechoice.Choice) ([]imagechoice.Choice, error) {
	images := nodeImages{imageStep: s, read: map[*skep.NodeTag]*shippedclient.Image{}, shipped: map[*skep.NodeTag]string{}}
	choices = slices.Clone(choices)
	for i := range choices {
		c := &choices[i]
		if c.Unused != nil {
			isDeployed, err := images.isDeployedAs(ctx, c.Service, c.Unused.NodeTag)
			if isDeployed || err != nil { // a note must not fail the deploy
				c.Unused = nil
			}
		}
		if c.Reason != imagechoice.HandBuilt {
			continue
		}
		var err error
		if c.Image, c.Platforms, err = images.imageFor(ctx, c.Service, c.OnNode); err != nil {
			return nil, fmt.Errorf("service %s: ship the hand-built image %s: %w\nNothing was changed",
				serviceKey(s.stack.Name, c.Service), c.Tag, err)
		}
	}
	return choices, nil
}

// imageFor returns the name of a tag's image in the swarm, and its platforms.
func (n nodeImages) imageFor(ctx context.Context, service string, tag *skep.NodeTag) (string, []*api.Platform, error) {
	isDeployed, err := n.isDeployedAs(ctx, service, tag)
	if err != nil {
		return "", nil, err
	}
	if isDeployed { // perhaps under the name of a build, and with more platforms
		return imageOf(n.deployed[service]), n.deployed[service].GetTask().GetPlacement().GetPlatforms(), nil
	}
	image, err := n.image(ctx, tag)
	if err != nil {
		return "", nil, err
	}
	if n.shipped[tag] == "" {
		if n.shipped[tag], err = n.ship(ctx, tag, image); err != nil {
			return "", nil, err
		}
	}
	if n.deployed[service] == nil && strings.HasSuffix(n.shipped[tag], state.UnbuiltTag) {
		return tag.Tag, nil, nil // by this name, a plan can inspect the image for the volumes of a project that moves from Compose
	}
	return n.shipped[tag], build{platforms: []string{image.PlatformName()}}.placementPlatforms(), nil
}

// ship keeps the last part of the image's name, by which Skep recognizes a proxy.
func (n nodeImages) ship(ctx context.Context, tag *skep.NodeTag, image *shippedclient.Image) (string, error) {
	name, _, _ := strings.Cut(path.Base(tag.Tag), ":")
	reference, err := n.uploadOrFind(ctx, &shippedclient.Push{
		Client: skep.NewImagesClient(n.Retrying), Stack: n.stack.Name, Name: name, Images: []*shippedclient.Image{image},
		ForDeploy: n.purpose != ToPrepare, BuiltOn: tag.NodeId,
	})
	if err != nil {
		return "", err
	}
	if reference == "" {
		return shipped.Repository(n.stack.Name, name) + state.UnbuiltTag, nil
	}
	return reference, nil
}

// isDeployedAs reports whether a service has a shipped copy of a tag's image.
func (n nodeImages) isDeployedAs(ctx context.Context, service string, tag *skep.NodeTag) (bool, error) {
	deployed := imageOf(n.deployed[service])
	if !state.IsShipped(deployed) {
		return false, nil
	}
	image, err := n.image(ctx, tag)
	if err != nil {
		return false, err
	}
	return n.wasShippedAs(ctx, image, deployed)
}

func (n nodeImages) image(ctx context.Context, tag *skep.NodeTag) (_ *shippedclient.Image, err error) {
	if n.read[tag] == nil {
		n.read[tag], err = shippedclient.OnNode(ctx, skep.NewNodeImagesClient(n.Conn), tag)
	}
	return n.read[tag], err
}
