package claims

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// A restored state has forgotten the deploys since its backup, and a database that got a new image then has often
// converted its files. The nodes' records of image use show that, so the image from the backup waits.

// LaterImage is a third-party image that has run on some data since the state of the swarm was saved.
type LaterImage struct {
	// Image has a digest.
	Image string
	// Service names the service whose image from the backup must not start.
	Service string
	// Data is the name of the volume, or the path of the folder.
	Data string
}

// String says that l is in the way.
func (l *LaterImage) String() string {
	return fmt.Sprintf("%s has run on %s since the state of the swarm was saved, and the earlier image could damage that data",
		l.Image, DataName(l.Data))
}

// UpdateCommand returns the command that gives the service the later image.
func (l *LaterImage) UpdateCommand() string {
	return fmt.Sprintf("swarmctl service update %s --image %s", l.Service, l.Image)
}

// KeepImageCommand returns the command with which an operator accepts the restored image of svc for its present data.
func KeepImageCommand(svc *api.Service) string {
	image := svc.GetSpec().GetTask().GetContainer().GetImage()
	chosen := "NAME@DIGEST"
	if _, digest, isPinned := strings.Cut(image, "@"); isPinned {
		chosen = repositoryOf(image) + "@" + digest
		if chosen == image { // only another spelling counts as a choice, and the digest decides whatever the tag is
			chosen = repositoryOf(image) + ":latest@" + digest
		}
	}
	return fmt.Sprintf("swarmctl service update %s --image %s", store.NameOf(svc), chosen)
}

// RestoredImageOf returns the record which says that the image of t comes from a restored state, or nil. It is also nil
// if the user has chosen that image since, by writing its digest into the files.
func RestoredImageOf(s *store.Snapshot, svc *api.Service, t *api.Task) *skep.RestoredImage {
	labels := svc.GetSpec().GetAnnotations().GetLabels()
	name := cmp.Or(labels[state.OneOffLabel], store.NameOf(svc))
	restored, _ := collection.RestoredImages().Get(s, state.RestoredImageID(name))
	if !slices.Contains(restored.GetImages(), t.GetSpec().GetContainer().GetImage()) {
		return nil
	}
	inFiles := labels[state.StackImageLabel]
	isChosen := inFiles != restored.ImageInFiles && state.IsPulled(inFiles)
	if isChosen {
		return nil
	}
	return restored
}

// LaterImage returns the image because of which t, a task of svc, must not start, or nil.
func (x *Index) LaterImage(s *store.Snapshot, svc *api.Service, t *api.Task) *LaterImage {
	restored := RestoredImageOf(s, svc, t)
	if restored == nil {
		return nil
	}
	taskImage := t.GetSpec().GetContainer().GetImage()
	homes := x.nodesWithData(s, t)
	isElsewhere := func(u *skep.ImageUse) bool { return !slices.Contains(homes, u.NodeId) }
	for _, m := range LastingWrites(svc, t) {
		uses := x.forgottenUses(s, restored, taskImage, m)
		// The data may have come from another node, and have no record yet where it is now.
		if atHome := slices.DeleteFunc(slices.Clone(uses), isElsewhere); len(atHome) > 0 {
			uses = atHome
		}
		if len(uses) == 0 {
			continue
		}
		last := slices.MaxFunc(uses, func(a, b *skep.ImageUse) int { // a restore records several images at once
			return cmp.Or(a.Since.AsTime().Compare(b.Since.AsTime()), compareBool(isUseOf(a, taskImage), isUseOf(b, taskImage)))
		})
		if image := laterImageIn(last, restored, taskImage); image != "" {
			return &LaterImage{Image: image, Service: restored.Service, Data: m.Source}
		}
	}
	return nil
}

// LaterImageFor is [Index.LaterImage] for the first task that a deployed service would get with spec.
func LaterImageFor(s *store.Snapshot, spec *api.ServiceSpec) *LaterImage {
	deployed, _ := s.Services.Named(spec.GetAnnotations().GetName())
	svc := &api.Service{Id: deployed.GetId(), Spec: spec}
	t := FirstTask(svc)
	if RestoredImageOf(s, svc, t) == nil { // building the index takes time
		return nil
	}
	return NewIndex(s).LaterImage(s, svc, t)
}

// awaitedImage returns why t must not start with an image from a restored state, or "".
func (x *Index) awaitedImage(s *store.Snapshot, t *api.Task) string {
	svc, _ := s.Services.Get(t.GetServiceId())
	if later := x.LaterImage(s, svc, t); later != nil {
		return later.String()
	}
	if n := x.SilentImageWitness(s, svc, t); n != nil {
		return fmt.Sprintf("swarmd on node %s has not reported which image has last run on the data", state.NodeName(n))
	}
	return ""
}

// SilentImageWitness returns a machine that is up, may have the data of t, and does not say which image has last run on that,
// or nil. t must not start with an image from a restored state until it does.
func (x *Index) SilentImageWitness(s *store.Snapshot, svc *api.Service, t *api.Task) *api.Node {
	for _, n := range x.imageWitnesses(s, svc, t) {
		couldRun := fit.Available(n) && model.Suits(n, t.GetSpec())
		if couldRun && !x.Reports(n) {
			return n
		}
	}
	return nil
}

// AwaitedImageUses returns why t must wait for a report of its node, or "". It is for tasks that are created with a
// node, such as global tasks. Other tasks wait for their [Index.Witnesses].
func (x *Index) AwaitedImageUses(s *store.Snapshot, t *api.Task) string {
	svc, _ := s.Services.Get(t.GetServiceId())
	if RestoredImageOf(s, svc, t) == nil || !x.owesReport(t.GetNodeId()) {
		return ""
	}
	return "its node has yet to report which image has last run on the data"
}

func (x *Index) owesReport(nodeID string) bool {
	i := x.Inventory(nodeID)
	return i.GetAnswered() < i.GetRequested()
}

// imageWitnesses returns the engines whose reports decide whether t can start with an image from a restored state.
func (x *Index) imageWitnesses(s *store.Snapshot, svc *api.Service, t *api.Task) (nodes []*api.Node) {
	if RestoredImageOf(s, svc, t) == nil {
		return nil
	}
	homes := x.nodesWithData(s, t)
	for _, m := range Paired(s) {
		if len(homes) == 0 || slices.Contains(homes, m.Engine.GetId()) {
			nodes = append(nodes, m.Engine)
		}
	}
	return nodes
}

// nodesWithData returns the IDs of the nodes that are known to have the data of t.
func (x *Index) nodesWithData(s *store.Snapshot, t *api.Task) (ids []string) {
	if t.GetNodeId() != "" {
		return []string{t.GetNodeId()}
	}
	for _, h := range x.Homes(s, t) {
		ids = append(ids, h.NodeID())
	}
	return ids
}

// forgottenUses returns the image uses of m that are later than the restored state and concern the restored service.
func (x *Index) forgottenUses(s *store.Snapshot, restored *skep.RestoredImage, taskImage string, m Mount) (uses []*skep.ImageUse) {
	for _, n := range x.NodesWithInventory(s) {
		name := path.Clean(m.NameOn(n))
		for _, u := range x.ImageUsesOn(s, n.GetId(), x.Inventory(n.GetId()).GetReport()) {
			hasData := slices.Contains(u.Sources, name) || restoresFolderAbove(u, name)
			isLater := u.Since.AsTime().After(restored.ChangedAt.AsTime())
			if hasData && isLater && concerns(s, u, restored.Service, taskImage) {
				uses = append(uses, u)
			}
		}
	}
	return uses
}

func restoresFolderAbove(u *skep.ImageUse, source string) bool {
	return u.Restored && slices.ContainsFunc(u.Sources, func(folder string) bool { return Within(source, folder) })
}

// concerns reports whether u says which version of the given service's program has written the data. A use by an
// existing service counts only for that service. A use by a removed service, a Compose container or a restore counts if
// its repository is that of taskImage, because it may be the same service under another name. A restore without a tag
// always counts.
func concerns(s *store.Snapshot, u *skep.ImageUse, service, taskImage string) bool {
	hasSameRepository := repositoryOf(cmp.Or(u.Tag, u.Repository)) == repositoryOf(taskImage)
	if u.Restored {
		return hasSameRepository || u.Tag == ""
	}
	if u.Compose {
		return hasSameRepository
	}
	if _, exists := s.Services.Named(u.Service); exists {
		return u.Service == service
	}
	return hasSameRepository
}

// isUseOf reports whether u may be a record of an image. A tag without a digest stands for whatever it names.
func isUseOf(u *skep.ImageUse, image string) bool {
	tag, digest, isPinned := strings.Cut(image, "@")
	if isPinned {
		return slices.Contains(u.Digests, digest)
	}
	return u.Tag == tag || u.Tag == tag+":latest"
}

// laterImageIn returns the third-party image of u, or "" if taskImage can safely start on the data.
func laterImageIn(u *skep.ImageUse, restored *skep.RestoredImage, taskImage string) string {
	isEarlierBackup := u.SavedAt != nil && u.SavedAt.AsTime().Before(restored.ChangedAt.AsTime())
	if isUseOf(u, taskImage) || isEarlierBackup {
		return ""
	}
	return PulledImage(u, taskImage)
}

// PulledImage returns the image of u with its digest, or "" if the image may be a build.
//
// Release 0.12.0 recorded no name for an image without a tag. In that case the repository is taken from earlier, which
// is a previous image of the same service, provided that earlier has no tag either.
func PulledImage(u *skep.ImageUse, earlier string) string {
	name := cmp.Or(u.Tag, u.Repository)
	hasNoTag := strings.HasPrefix(earlier, repositoryOf(earlier)+"@")
	if hasNoTag {
		name = cmp.Or(name, repositoryOf(earlier))
	}
	if name == "" || len(u.Digests) == 0 || u.MayBeLocal {
		return ""
	}
	if image := name + "@" + u.Digests[0]; state.IsPulled(image) {
		return image
	}
	return ""
}

// repositoryOf returns an image without its tag and its digest, in its usual form.
func repositoryOf(image string) string {
	parsed, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return ""
	}
	return reference.FamiliarName(parsed)
}

// IsSettled reports whether the record of a restored image can be deleted: the service is gone, or one of its tasks has
// run since the restore and no task with the restored image has yet to run. Until then, the record keeps the automatic
// undo of a failed deploy from starting the old image on converted data. A later rollback is the user's choice.
func (x *Index) IsSettled(s *store.Snapshot, restored *skep.RestoredImage) bool {
	svc, exists := s.Services.Named(restored.Service)
	if !exists {
		return true
	}
	settled := false
	for t := range s.TasksOf(svc.GetId()) {
		if x.hasRunSince(t, restored) {
			settled = true
			continue
		}
		mayStart := model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
		if mayStart && RestoredImageOf(s, svc, t) != nil {
			return false
		}
	}
	return settled
}

// hasRunSince reports whether t has run in the restored swarm. The status of a task from the backup proves nothing.
func (x *Index) hasRunSince(t *api.Task, restored *skep.RestoredImage) bool {
	status := t.GetStatus().GetState()
	isNew := t.GetMeta().GetCreatedAt().AsTime().After(restored.RestoredAt.AsTime())
	if isNew {
		return status == api.TaskState_RUNNING || status == api.TaskState_COMPLETE
	}
	i := x.Inventory(t.GetNodeId())
	if i.GetError() != "" || x.owesReport(t.GetNodeId()) {
		return false
	}
	return slices.ContainsFunc(i.GetReport().GetContainers(), func(c *skep.TaskContainer) bool { return c.TaskId == t.GetId() })
}
