package shippedclient

import (
	"context"
	"slices"
	"strings"

	"skep/internal/project/compose"
)

const tagFlag = "--tag="

// cacheTag returns the tag that keeps the image of a build for one platform, as the cache of the next build.
func cacheTag(build *compose.Build, platform string) string {
	return "skep-build/" + build.ID + ":" + strings.ReplaceAll(platform, "/", "-")
}

// composeTags returns the tags that Compose gives the image of a build.
func composeTags(build *compose.Build) []string {
	tags := []string{build.Image}
	for _, flag := range build.Flags {
		if tag, ok := strings.CutPrefix(flag, tagFlag); ok {
			tags = append(tags, tag)
		}
	}
	return tags
}

// movableTags returns those of composeTags that a build sets. It always creates a missing one, because another
// Dockerfile may begin with it.
func (b *Builder) movableTags(ctx context.Context, build *compose.Build) []string {
	if !b.LeavesTags {
		return composeTags(build)
	}
	return slices.DeleteFunc(composeTags(build), func(tag string) bool {
		_, err := Docker(ctx, "image", "inspect", "--", tag)
		isMissing := err != nil && strings.Contains(strings.ToLower(err.Error()), "no such image")
		return !isMissing
	})
}

// flagsOf returns the flags of a build without its tags, and with the stand-ins of the builds that it needs.
func (b *Builder) flagsOf(build *compose.Build) (flags []string) {
	for _, flag := range build.Flags {
		if strings.HasPrefix(flag, tagFlag) {
			continue
		}
		for _, base := range build.After {
			option, needsBase := strings.CutSuffix(flag, "=docker-image://"+base.Image)
			if standIn := b.standIns[base]; needsBase && standIn != "" {
				flag = option + "=docker-image://" + standIn
			}
		}
		flags = append(flags, flag)
	}
	return flags
}

// Adopt lets an existing image take the place of a build, for the builds that need it. It moves no tag of Compose.
func (b *Builder) Adopt(ctx context.Context, build *compose.Build, image *Image) error {
	if b.standIns[build] != "" { // taking the tag from another image could leave that without a name
		return nil
	}
	b.standIns[build] = cacheTag(build, image.PlatformName())
	_, err := Docker(ctx, "image", "tag", image.ID, b.standIns[build])
	return err
}

// SetComposeTags gives an image the tags that building it now would.
func SetComposeTags(ctx context.Context, build *compose.Build, image *Image) error {
	for _, tag := range composeTags(build) {
		if _, err := Docker(ctx, "image", "tag", "--", image.ID, tag); err != nil {
			return err
		}
	}
	return nil
}
