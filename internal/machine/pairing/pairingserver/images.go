package pairingserver

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// imagesOf returns which shipped images an engine can start once it has the record next.
func imagesOf(s *store.Snapshot, engine *api.Node, next pair.Record) pair.Images {
	images := next.Images
	if swarmd, _ := s.Nodes.Get(next.Swarmd); images.Served && model.NodeLost(swarmd) {
		images = pair.Images{Problem: pair.SwarmdDown}
	}
	if images.Served {
		return pair.Images{Served: true}
	}
	images.Copies = strings.Join(copiesOn(s, engine), " ")
	return images
}

// copiesOn returns the sorted names of the shipped images with which an engine has created a container. An image
// outlasts its tasks while a spec names it, because a task can be deleted before its replacement has a container.
func copiesOn(s *store.Snapshot, engine *api.Node) []string {
	var names []string
	for t := range s.TasksOn(engine.GetId()) {
		if state.UsesShippedImage(t.GetSpec()) && t.GetStatus().GetContainer().GetContainerId() != "" {
			names = append(names, pair.CopyName(t.GetSpec().GetContainer().GetImage()))
		}
	}
	if known := pair.RecordOf(engine).Images; known.Copies != "" {
		for svc := range s.Services.All() {
			for _, image := range shippedImages(svc) {
				if known.HasCopy(image) {
					names = append(names, pair.CopyName(image))
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// shippedImages returns the shipped images of a service's spec and of its rollback target.
func shippedImages(svc *api.Service) []string {
	var images []string
	for _, spec := range []*api.ServiceSpec{svc.GetSpec(), svc.GetPreviousSpec()} {
		if state.UsesShippedImage(spec.GetTask()) {
			images = append(images, spec.GetTask().GetContainer().GetImage())
		}
	}
	return images
}
