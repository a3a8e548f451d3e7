package shippedclient

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"time"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/internal/project/compose"
)

// dockerCommand returns a call of the docker program. The nodes decide the platform, so the user's default is cleared.
func dockerCommand(ctx context.Context, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, "docker", args...)
	c.Env = append(os.Environ(), "DOCKER_DEFAULT_PLATFORM=")
	return c
}

// Docker runs the docker program and returns its output.
func Docker(ctx context.Context, args ...string) (string, error) {
	var stderr bytes.Buffer
	c := dockerCommand(ctx, args...)
	c.Stderr, c.WaitDelay = &stderr, time.Second
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("docker %s: %w: %.300s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}

// Image is an image in the user's Docker or on a node, for one platform.
type Image struct {
	ID          string
	RepoDigests []string
	Platform    ocispec.Platform
	// HasVolumes is set if the image declares a VOLUME.
	HasVolumes bool
	// Config is what the swarm stores.
	Config []byte
	layers []string
	size   int64
	tagged bool
	// openOnNode returns the archive of an image that is on a node. It is nil for one in the user's Docker.
	openOnNode func(context.Context) (io.Reader, error)
}

// PlatformName returns the platform in the form "linux/amd64".
func (i *Image) PlatformName() string {
	return path.Join(i.Platform.OS, i.Platform.Architecture, i.Platform.Variant)
}

// runConfig is the part of a config that affects a container.
type runConfig struct {
	ocispec.ImageConfig
	Healthcheck *struct {
		Test                                          []string `json:",omitempty"`
		Interval, Timeout, StartPeriod, StartInterval int64    `json:",omitempty"`
		Retries                                       int      `json:",omitempty"`
	} `json:",omitempty"`
	Shell []string `json:",omitempty"`
}

// Inspect returns the image with a name or an ID.
func Inspect(ctx context.Context, name string) (*Image, error) {
	out, err := Docker(ctx, "image", "inspect", "--", name)
	if err != nil {
		return nil, err
	}
	var found []description
	if err := json.Unmarshal([]byte(out), &found); err != nil || len(found) != 1 {
		return nil, fmt.Errorf("docker did not describe image %s", name)
	}
	return imageFrom(found[0], name)
}

// description is what an engine says about an image.
type description struct {
	ID, Os, Architecture, Variant string
	Size                          int64
	RepoDigests, RepoTags         []string
	Config                        runConfig
	RootFS                        struct{ Layers []string }
}

func imageFrom(f description, name string) (_ *Image, err error) {
	if f.Architecture == "" {
		return nil, fmt.Errorf("docker has image %s only for other platforms than its own: pull it by the digest of one platform", name)
	}
	maps.DeleteFunc(f.Config.Labels, func(key, _ string) bool { return strings.HasPrefix(key, "com.docker.compose.") })
	image := &Image{ID: f.ID, RepoDigests: f.RepoDigests, Platform: ocispec.Platform{OS: f.Os, Architecture: f.Architecture}, layers: f.RootFS.Layers}
	image.size = f.Size
	image.HasVolumes = len(f.Config.Volumes) > 0
	image.tagged = len(f.RepoTags) > 0
	if f.Architecture == "arm" { // builders disagree on the variants of the others
		image.Platform.Variant = f.Variant
	}
	type rootFS struct {
		Type    string   `json:"type"`
		DiffIDs []string `json:"diff_ids"`
	}
	image.Config, err = json.Marshal(struct {
		ocispec.Platform
		Config runConfig `json:"config"`
		RootFS rootFS    `json:"rootfs"`
	}{image.Platform, f.Config, rootFS{"layers", image.layers}})
	return image, err
}

// Builder builds images with buildx, or else with docker build.
type Builder struct {
	// LeavesTags keeps a build from moving the tags that Compose gives its image, so that Compose still starts the same one.
	LeavesTags bool

	out    io.Writer
	buildx bool
	native string
	// workspace lists the tags that only this builder uses.
	workspace *workspace
	// standIns has a tag of the image of each build whose own tag may name another one.
	standIns map[*compose.Build]string
}

// NewBuilder returns a builder that writes the output of builds to out. Close it when its images are shipped.
func NewBuilder(ctx context.Context, out io.Writer) (*Builder, error) {
	native, err := Docker(ctx, "version", "--format", "{{.Server.Os}}/{{.Server.Arch}}")
	if err != nil {
		return nil, fmt.Errorf("building needs Docker on this machine: %w", err)
	}
	w, err := newWorkspace(ctx)
	if err != nil {
		return nil, err
	}
	return &Builder{out: out, buildx: hasBuildx(ctx), native: native, workspace: w, standIns: map[*compose.Build]string{}}, nil
}

func hasBuildx(ctx context.Context) bool {
	_, err := Docker(ctx, "buildx", "version")
	return err == nil
}

// Close removes the builder's own tags. That also deletes an image whose other tags a later build has taken.
func (b *Builder) Close(ctx context.Context) { b.workspace.remove(ctx) }

// Build builds an image for a platform such as "linux/amd64".
func (b *Builder) Build(ctx context.Context, build *compose.Build, platform string) (*Image, error) {
	return b.build(ctx, build, platform, b.out)
}

// BuildQuietly is like Build, but shows Docker's output only if the build fails.
func (b *Builder) BuildQuietly(ctx context.Context, build *compose.Build, platform string) (*Image, error) {
	var output bytes.Buffer
	image, err := b.build(ctx, build, platform, &output)
	if err != nil {
		_, _ = output.WriteTo(b.out) // the build's error matters more
	}
	return image, err
}

func (b *Builder) build(ctx context.Context, build *compose.Build, platform string, out io.Writer) (*Image, error) {
	// Another checkout of the project may move the other tags at any time, so the image is found by one of its own.
	own := repository + ":" + rand.Text()
	if err := b.workspace.noteTag(own); err != nil {
		return nil, err
	}
	args := []string{"build"}
	if b.buildx {
		args = []string{"buildx", "build", "--load"}
	}
	if platform != b.native {
		args = append(args, "--platform", platform)
	}
	for _, tag := range append(b.movableTags(ctx, build), cacheTag(build, platform), own) {
		args = append(args, "--tag", tag)
	}
	args = slices.Concat(args, b.flagsOf(build), []string{"--", build.Context})
	c := dockerCommand(ctx, args...)
	c.Env = append(c.Env, build.Env...)
	if build.NeedsBuildKit {
		c.Env = append(c.Env, "DOCKER_BUILDKIT=1")
	}
	c.Stdin, c.Stdout, c.Stderr, c.WaitDelay = strings.NewReader(build.Inline), out, out, time.Second
	if err := c.Run(); err != nil {
		return nil, fmt.Errorf("the build for %s failed: %w", platform, err)
	}
	if b.LeavesTags {
		b.standIns[build] = own
	}
	image, err := Inspect(ctx, own)
	if err == nil && !strings.HasPrefix(platform+"/", image.Platform.OS+"/"+image.Platform.Architecture+"/") {
		err = fmt.Errorf("the build for %s made an image for %s: install buildx and an emulator", platform, image.Platform.Architecture)
	}
	return image, err
}
