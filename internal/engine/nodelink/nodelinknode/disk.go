package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

// Disk is the disk of a paired engine.
type Disk interface {
	Measure(context.Context) (*skep.EngineDisk, error)
	Prune(context.Context, *skep.NodePruneImages) (*skep.NodePrune, error)
	KeepImages(*skep.NodeKeepImages)
	Volumes(context.Context) (*skep.NodeVolumes, error)
	TakeInventory(context.Context, *skep.NodeTakeInventory) (*skep.VolumeReport, error)
	InspectMounts(context.Context, *skep.NodeInspectMounts) *skep.NodeMounts
	CheckFolders(context.Context, *skep.NodeCheckFolders) (*skep.NodeFolders, error)
	CreateFolders(context.Context, *skep.NodeCreateFolders) error
	PrepareVolumes(context.Context, *skep.NodePrepareVolumes) error
}

func (r *Responder) answerForDisk(ctx context.Context, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
	if r.cfg.Disk == nil {
		return nil, model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	if prune := request.GetPruneImages(); prune != nil {
		pruned, err := r.cfg.Disk.Prune(ctx, prune)
		return &skep.NodeMessage{Message: &skep.NodeMessage_Pruned{Pruned: pruned}}, err
	}
	if keep := request.GetKeepImages(); keep != nil {
		r.cfg.Disk.KeepImages(keep)
		return &skep.NodeMessage{Message: &skep.NodeMessage_Pruned{Pruned: &skep.NodePrune{}}}, nil
	}
	if take := request.GetTakeInventory(); take != nil {
		report, err := r.cfg.Disk.TakeInventory(ctx, take)
		return &skep.NodeMessage{Message: &skep.NodeMessage_Inventory{Inventory: report}}, err
	}
	if inspect := request.GetInspectMounts(); inspect != nil {
		return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: r.cfg.Disk.InspectMounts(ctx, inspect)}}, nil
	}
	if check := request.GetCheckFolders(); check != nil {
		folders, err := r.cfg.Disk.CheckFolders(ctx, check)
		return &skep.NodeMessage{Message: &skep.NodeMessage_Folders{Folders: folders}}, err
	}
	if create := request.GetCreateFolders(); create != nil {
		return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: &skep.NodeMounts{}}}, r.cfg.Disk.CreateFolders(ctx, create)
	}
	if prepare := request.GetPrepareVolumes(); prepare != nil {
		return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: &skep.NodeMounts{}}}, r.cfg.Disk.PrepareVolumes(ctx, prepare)
	}
	if request.GetListVolumes() != nil {
		volumes, err := r.cfg.Disk.Volumes(ctx)
		return &skep.NodeMessage{Message: &skep.NodeMessage_Volumes{Volumes: volumes}}, err
	}
	disk, err := r.cfg.Disk.Measure(ctx)
	return &skep.NodeMessage{Message: &skep.NodeMessage_Disk{Disk: disk}}, err
}
