package shippedclient

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skep/internal/project/checkout"
	"skep/internal/project/compose"
	"skep/internal/state"
)

// PreparedFor is how long a prepared build can be reused. The managers keep its upload at least as long.
const PreparedFor = 24 * time.Hour

// ErrSourcesChanged means that a build was prepared from other files or settings than it has now.
var ErrSourcesChanged = errors.New("its files, base images or build settings have changed")

// Preparation lets a later command use the image of a build without building again. Docker's cache is not enough
// for that: it has to read the whole context, and misses if that includes data, which changes until its container stops.
type Preparation struct {
	Build    *compose.Build
	Platform string
	// Data lists the paths to which containers write. Changes in them do not count, unless the path is a whole source,
	// or Git tracks the file: one service may mount the code that another one has in its image.
	Data []string
}

// Reusable reports whether the fingerprint shows a change of the build's files. Those of a remote context are unknown.
func (p Preparation) Reusable() bool { return slices.Contains(p.Build.Sources, p.Build.Context) }

// file returns the path of the record, which has a fingerprint and the ID of the image.
func (p Preparation) file() (string, error) {
	cache, err := os.UserCacheDir()
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", p.Build.ID, p.Build.Context, p.Platform))
	return filepath.Join(cache, "swarmctl", "prepared", fmt.Sprintf("%.16x", key)), err
}

// Fingerprint identifies the settings of the build, and the names, sizes and times of its files.
func (p Preparation) Fingerprint(ctx context.Context) string {
	hash := sha256.New()
	p.describe(ctx, hash, p.Build, map[*compose.Build]bool{})
	return fmt.Sprintf("%x", hash.Sum(nil))
}

func (p Preparation) describe(ctx context.Context, w io.Writer, b *compose.Build, described map[*compose.Build]bool) {
	if described[b] {
		return
	}
	described[b] = true
	fmt.Fprintf(w, "%q %q %q %q\n", b.Context, b.Inline, b.Flags, b.Env)
	for _, source := range b.Sources {
		p.describeFiles(ctx, w, source)
	}
	for _, base := range b.After {
		p.describe(ctx, w, base, described)
	}
}

// describeFiles leaves out what it cannot read, because a build cannot read that either.
func (p Preparation) describeFiles(ctx context.Context, w io.Writer, source string) {
	root, err := filepath.EvalSymlinks(source)
	if err != nil {
		return
	}
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error { // the function returns no error
		name, isReadable := strings.TrimPrefix(path, root), err == nil
		isData := name != "" && slices.Contains(p.Data, filepath.Join(source, name))
		switch {
		case !isReadable:
		case isData:
			for _, tracked := range checkout.Tracked(ctx, path) {
				describeFile(w, tracked)
			}
			if entry.IsDir() {
				return fs.SkipDir
			}
		case entry.IsDir(): // its time also changes with temporary files
			fmt.Fprintf(w, "%q\n", path)
		default:
			describeFile(w, path)
		}
		return nil
	})
}

func describeFile(w io.Writer, path string) {
	if info, err := os.Lstat(path); err == nil {
		fmt.Fprintf(w, "%q %s %d %d\n", path, info.Mode(), info.Size(), info.ModTime().UnixNano())
	}
}

// Ignored returns the paths of Data that are inside a source of the build, so that its image may have a copy of them.
func (p Preparation) Ignored() []string {
	return slices.DeleteFunc(slices.Clone(p.Data), func(path string) bool {
		return !slices.ContainsFunc(p.Build.Sources, func(source string) bool { return strings.HasPrefix(path, source+string(filepath.Separator)) })
	})
}

// bases identifies the local images that the build may use: those whose repository its Dockerfile or settings mention.
func (p Preparation) bases(ctx context.Context) (string, error) {
	listing, err := Docker(ctx, "image", "ls", "--no-trunc", "--format", "{{.Repository}} {{.Tag}} {{.ID}}")
	if err != nil {
		return "", err
	}
	text := fmt.Sprintln(p.Build.Inline, p.Build.Flags, p.Build.Env)
	for _, file := range append([]string{filepath.Join(p.Build.Context, "Dockerfile")}, p.Build.Sources...) {
		if content, err := os.ReadFile(file); err == nil { // most sources are folders
			text += string(content)
		}
	}
	var images []string
	for line := range strings.SplitSeq(listing, "\n") {
		fields := strings.Fields(line)
		if len(fields) != 3 || slices.Contains(fields, "<none>") {
			continue
		}
		repository, tag, id := fields[0], fields[1], fields[2]
		// A swarmd adds a keeper tag at any time, and the fingerprint covers the builds that this one needs.
		isBuilt := func(base *compose.Build) bool { return base.Image == repository || base.Image == repository+":"+tag }
		if strings.Contains(text, repository) && tag != state.KeeperTag(id) && !slices.ContainsFunc(p.Build.After, isBuilt) {
			images = append(images, line)
		}
	}
	slices.Sort(images)
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, images))), nil
}

// Record notes the image of the build, with the fingerprint from before the build began.
func (p Preparation) Record(ctx context.Context, fingerprint string, image *Image) error {
	bases, err := p.bases(ctx) // only now, because the build may have pulled one
	if err != nil {
		return err
	}
	file, err := p.file()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(fingerprint+bases+" "+image.ID), 0o600)
}

// Image returns the recorded image. The error is [ErrSourcesChanged] if that is outdated, and any other if there is none.
func (p Preparation) Image(ctx context.Context) (*Image, error) {
	id, err := p.imageID(ctx)
	if err != nil {
		return nil, err
	}
	return Inspect(ctx, id)
}

func (p Preparation) imageID(ctx context.Context) (string, error) {
	file, err := p.file()
	if err != nil {
		return "", err
	}
	info, err := os.Stat(file)
	if err != nil {
		return "", err
	}
	if time.Since(info.ModTime()) > PreparedFor {
		return "", errors.Join(fs.ErrNotExist, os.Remove(file))
	}
	record, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	fingerprint, id, _ := strings.Cut(string(record), " ")
	bases, err := p.bases(ctx)
	if err != nil {
		return "", err
	}
	if fingerprint != p.Fingerprint(ctx)+bases {
		return "", ErrSourcesChanged
	}
	return id, nil
}
