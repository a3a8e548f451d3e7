package shipped

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

const maxPlatforms, maxConfigBytes, maxLayers, maxName = 8, 64 << 10, 127, 100

var (
	digestSyntax = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)
	validName    = regexp.MustCompile(`^[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*$`)
	notInName    = regexp.MustCompile(`[^a-z0-9]+`)
)

// CheckDigest returns an Invalid error unless d is a SHA-256 digest.
func CheckDigest(d string) error {
	if !digestSyntax.MatchString(d) {
		return model.Errorf(model.Invalid, "invalid digest %.80q: write sha256: and 64 hexadecimal digits", d)
	}
	return nil
}

// Digest returns the digest of some content.
func Digest(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

// Repository returns the repository of an image. stack may be empty.
func Repository(stack, name string) string {
	if stack == "" {
		return state.ImageHost + "/" + pathElement(name)
	}
	return state.ImageHost + "/" + pathElement(stack) + "/" + pathElement(name)
}

// pathElement returns name if a reference allows it, and otherwise a similar one that stays distinct.
func pathElement(name string) string {
	if validName.MatchString(name) && len(name) <= maxName {
		return name
	}
	similar := fmt.Sprintf("%.60s", notInName.ReplaceAllString(strings.ToLower(name), "-"))
	return strings.TrimLeft(fmt.Sprintf("%s-%.6x", similar, sha256.Sum256([]byte(name))), "-")
}

// Variant is an image for one platform.
type Variant struct {
	Config   []byte
	Platform ocispec.Platform
	Layers   []string
}

// PlatformName returns a name such as "linux/arm/v7".
func PlatformName(p ocispec.Platform) string { return path.Join(p.OS, p.Architecture, p.Variant) }

// ParseVariants validates configs, and returns them in the order of their platforms.
func ParseVariants(configs [][]byte) ([]Variant, error) {
	if len(configs) == 0 || len(configs) > maxPlatforms {
		return nil, model.Errorf(model.Invalid, "an image must have 1 to %d platforms", maxPlatforms)
	}
	var variants []Variant
	for _, config := range configs {
		var parsed ocispec.Image
		switch {
		case len(config) > maxConfigBytes:
			return nil, model.Errorf(model.Invalid, "the image's config exceeds %d KiB: give it fewer labels or variables", maxConfigBytes>>10)
		case json.Unmarshal(config, &parsed) != nil || parsed.OS == "" || parsed.Architecture == "":
			return nil, model.Errorf(model.Invalid, "the config is not that of an OCI image with a platform")
		case len(parsed.RootFS.DiffIDs) == 0 || len(parsed.RootFS.DiffIDs) > maxLayers:
			return nil, model.Errorf(model.Invalid, "an image must have 1 to %d layers", maxLayers)
		case slices.ContainsFunc(variants, func(v Variant) bool { return PlatformName(v.Platform) == PlatformName(parsed.Platform) }):
			return nil, model.Errorf(model.Invalid, "the image has two configs for %.80q", PlatformName(parsed.Platform))
		}
		v := Variant{Config: config, Platform: parsed.Platform}
		for _, id := range parsed.RootFS.DiffIDs {
			if err := CheckDigest(string(id)); err != nil {
				return nil, err
			}
			v.Layers = append(v.Layers, string(id))
		}
		variants = append(variants, v)
	}
	slices.SortFunc(variants, func(a, b Variant) int { return strings.Compare(PlatformName(a.Platform), PlatformName(b.Platform)) })
	return variants, nil
}

// Layers returns the sorted digests of the layers of all variants, each once.
func Layers(variants []Variant) []string {
	var all []string
	for _, v := range variants {
		all = append(all, v.Layers...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Variants returns the variants of a stored image.
func Variants(image *skep.ShippedImage) []Variant {
	var configs [][]byte
	for _, d := range image.GetDocuments() {
		if d.MediaType == ocispec.MediaTypeImageConfig {
			configs = append(configs, d.Content)
		}
	}
	variants, _ := ParseVariants(configs) // they were checked before they were stored
	return variants
}

// Assemble returns the reference, documents and layers of an image. The last document is its root.
func Assemble(repository string, variants []Variant, sizes map[string]uint64) *skep.ShippedImage {
	image := &skep.ShippedImage{}
	var last ocispec.Descriptor
	add := func(mediaType string, content []byte) ocispec.Descriptor {
		image.Documents = append(image.Documents, &skep.ShippedImage_Document{MediaType: mediaType, Content: content})
		last = ocispec.Descriptor{MediaType: mediaType, Digest: digest.Digest(Digest(content)), Size: int64(len(content))}
		return last
	}
	version := specs.Versioned{SchemaVersion: 2}
	index := ocispec.Index{Versioned: version, MediaType: ocispec.MediaTypeImageIndex}
	for _, v := range variants {
		manifest := ocispec.Manifest{Versioned: version, MediaType: ocispec.MediaTypeImageManifest}
		manifest.Config = add(ocispec.MediaTypeImageConfig, v.Config)
		for _, d := range v.Layers {
			manifest.Layers = append(manifest.Layers,
				ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayer, Digest: digest.Digest(d), Size: int64(sizes[d])})
		}
		content, _ := json.Marshal(manifest) // strings and numbers always encode
		entry := add(manifest.MediaType, content)
		entry.Platform = &v.Platform
		index.Manifests = append(index.Manifests, entry)
	}
	if len(variants) > 1 {
		content, _ := json.Marshal(index)
		add(index.MediaType, content)
	}
	image.Reference = repository + "@" + string(last.Digest)
	for _, d := range Layers(variants) {
		image.Layers = append(image.Layers, &skep.ImageLayer{Digest: d, Size: sizes[d]})
	}
	return image
}
