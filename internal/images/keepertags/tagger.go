package keepertags

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/state"
)

// A task that names its image by digest starts without a registry only if the engine can resolve that name. But the
// containerd store forgets an image's repository when its tag moves, and "docker system prune" deletes an image that
// has no tag. So such an image gets a keeper tag in its repository, for as long as the swarm needs it.

const (
	// keeperInterval makes up for events that the engine has dropped.
	keeperInterval = time.Hour
	keeperRetry    = time.Minute
	keeperTimeout  = 5 * time.Minute
	// placeholderLabel marks the empty image of releaseTag.
	placeholderLabel = "skep.placeholder"
)

// pinnedImages holds the leader's latest list. The zero value has none.
type pinnedImages struct {
	mu    sync.Mutex
	list  *skep.NodeKeepImages
	dirty chan struct{}
}

// outdated returns the channel that has a value while the tags may differ from the list.
func (p *pinnedImages) outdated() chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dirty == nil {
		p.dirty = make(chan struct{}, 1)
	}
	return p.dirty
}

func (p *pinnedImages) outdate() {
	select {
	case p.outdated() <- struct{}{}:
	default:
	}
}

// get returns nil until a leader has sent a list.
func (p *pinnedImages) get() *skep.NodeKeepImages {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.list
}

func (p *pinnedImages) set(list *skep.NodeKeepImages) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed = p.list == nil || !slices.Equal(p.list.GetPinned(), list.GetPinned())
	p.list = list
	return changed
}

// Tagger maintains the keeper tags of an engine. All exported fields are required.
type Tagger struct {
	Engine *localengine.Engine
	Log    *slog.Logger

	pinned pinnedImages
}

// Outdate makes [Tagger.Run] compare the tags with the list again. Call it when the engine's images may have changed.
func (t *Tagger) Outdate() { t.pinned.outdate() }

// KeepImages sets the images to which [Tagger.Run] gives keeper tags.
func (t *Tagger) KeepImages(request *skep.NodeKeepImages) {
	if t.pinned.set(request) {
		t.pinned.outdate()
	}
}

// Run updates the tags after each change of the list or of the engine's images, until ctx is done.
func (t *Tagger) Run(ctx context.Context) {
	for next := keeperInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-t.pinned.outdated():
		case <-time.After(next):
		}
		next = keeperInterval
		list := t.pinned.get()
		if list == nil { // without a list, every tag would seem unneeded
			continue
		}
		if err := t.updateKeeperTags(ctx, list.GetPinned()); err != nil {
			t.Log.DebugContext(ctx, "failed to update the keeper tags of images", slog.Any("error", err))
			next = keeperRetry
		}
	}
}

func (t *Tagger) updateKeeperTags(ctx context.Context, pinned []string) error {
	ctx, cancel := context.WithTimeout(ctx, keeperTimeout)
	defer cancel()
	info, err := t.Engine.Info(ctx)
	if err != nil {
		return err
	}
	docker := t.Engine.Docker(ctx)
	images, err := docker.ImageList(ctx, client.ImageListOptions{All: true})
	if err != nil {
		return err
	}
	digests := parseDigests(pinned)
	var failures []error
	var unwanted []string
	for _, i := range images.Items {
		var sources []string
		if localengine.UsesContainerdStore(info) && slices.ContainsFunc(digests, func(p reference.Canonical) bool { return p.Digest().String() == i.ID }) {
			sources = t.Engine.PullSources(ctx, i.ID)
		}
		wanted := wantedKeeperTags(i, digests, localengine.UsesContainerdStore(info), sources)
		for _, tag := range wanted {
			if !slices.Contains(i.RepoTags, tag) {
				_, err := docker.ImageTag(ctx, client.ImageTagOptions{Source: i.ID, Target: tag})
				failures = append(failures, err)
			}
		}
		for _, tag := range i.RepoTags {
			if IsKeeperTag(tag, i.ID) && !slices.Contains(wanted, tag) {
				unwanted = append(unwanted, tag)
			}
		}
		if i.Labels[placeholderLabel] != "" && len(i.RepoTags) <= 1 { // left by an interrupted releaseTag
			_, err := docker.ImageRemove(ctx, i.ID, client.ImageRemoveOptions{})
			failures = append(failures, err)
		}
	}
	for _, tag := range unwanted {
		failures = append(failures, releaseTag(ctx, docker, tag))
	}
	return errors.Join(failures...)
}

// parseDigests leaves out the names without a valid digest.
func parseDigests(names []string) (digests []reference.Canonical) {
	for _, name := range names {
		parsed, _ := reference.ParseNormalizedNamed(name)
		if digest, ok := parsed.(reference.Canonical); ok {
			digests = append(digests, digest)
		}
	}
	return digests
}

// wantedKeeperTags returns the keeper tags that an image should have, in the form of its RepoTags. sources is the
// result of localengine.Engine.PullSources.
func wantedKeeperTags(i image.Summary, pinned []reference.Canonical, containerdStore bool, sources []string) (tags []string) {
	// On the classic store, any tag keeps an image and its digests. A second one does harm there: "docker image prune -a"
	// removes all but one tag of an image in use, and might leave only the keeper tag.
	isOtherTag := func(name string) bool { return !strings.Contains(name, "@") && !IsKeeperTag(name, i.ID) }
	if !containerdStore && slices.ContainsFunc(localengine.NamesOf(i), isOtherTag) {
		return nil
	}
	for _, p := range pinned {
		repository, digest := reference.FamiliarName(p), p.Digest().String()
		resolves := slices.Contains(i.RepoDigests, repository+"@"+digest)
		// The ID of an image in the containerd store is its digest. That store lists it for only one of the image's repositories.
		isInRepository := func(name string) bool { return strings.HasPrefix(name, repository+":") }
		wasPulledFromIt := slices.Contains(sources, localengine.WithoutPort(p))
		mayBeFromRepository := len(localengine.NamesOf(i)) == 0 || slices.ContainsFunc(i.RepoTags, isInRepository) || wasPulledFromIt
		hasTheDigest := containerdStore && i.ID == digest && mayBeFromRepository
		tag := repository + ":" + state.KeeperTag(i.ID)
		if (resolves || hasTheDigest) && !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}
	}
	return tags
}

// IsKeeperTag reports whether name is a keeper tag of the image with an ID.
func IsKeeperTag(name, imageID string) bool {
	return strings.HasSuffix(name, ":"+state.KeeperTag(imageID))
}

// releaseTag takes a tag off its image, and leaves the image as it would be had it never had that tag. Removing the tag
// would also remove the image's digests, and then the image, which only a prune may do: the data of a removed stack
// still needs it. So the tag first moves to an empty image.
func releaseTag(ctx context.Context, docker *client.Client, tag string) error {
	const emptyArchiveBytes = 1024
	source := client.ImageImportSource{Source: bytes.NewReader(make([]byte, emptyArchiveBytes)), SourceName: "-"}
	progress, err := docker.ImageImport(ctx, source, tag, client.ImageImportOptions{Changes: []string{"LABEL " + placeholderLabel + "=true"}})
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, progress)
	if err := errors.Join(err, progress.Close()); err != nil {
		return err
	}
	// An engine may report a failed import only in its progress.
	placeholder, err := docker.ImageInspect(ctx, tag)
	if err != nil {
		return err
	}
	if placeholder.Config == nil || placeholder.Config.Labels[placeholderLabel] == "" {
		return fmt.Errorf("the engine has not moved the tag %s", tag)
	}
	_, err = docker.ImageRemove(ctx, placeholder.ID, client.ImageRemoveOptions{})
	return err
}
