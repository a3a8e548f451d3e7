package imagevolume

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// SlotTemplate gives each replica its own volume.
const SlotTemplate = "{{.Task.Slot}}"

// CodeLabel is on a volume that a build has filled at a path which was marked as code by then. No write to it is data.
const CodeLabel = state.Prefix + "code"

// maxKey leaves room for a service's name in that of a volume, which must be a valid name of a directory.
const maxKey = 120

// No key has two dots in a row, so they introduce the endings of a name.
const (
	perNodeMark, temporaryMark, builtMark = "..node", "..tmp", "..build-"
	jobMark, renewalMark                  = "..job", ".."
	// RenewalLayout is the format of the time in the name of a renewed volume.
	RenewalLayout = "20060102150405"
	// FingerprintDigits is the length of the digest in the name of a volume that a build fills.
	FingerprintDigits = 12
)

var (
	notInKey     = regexp.MustCompile(`[^a-zA-Z0-9_/-]+`)
	endings      = regexp.MustCompile(`(\.\.node|\.\.tmp|\.\.job|\.\.build-[0-9a-f]{12})?(\.\.[0-9]{14})?$`)
	baseWithSlot = regexp.MustCompile(`^[^.]+\.[1-9][0-9]*\.`)
)

// name is the name of a volume in its parts. Any name has a base.
type name struct{ base, mark, renewal string }

func parse(volume string) name {
	if !strings.Contains(volume, "..") { // the scheduler asks about every mount
		return name{base: volume}
	}
	found := endings.FindStringSubmatch(volume)
	return name{base: strings.TrimSuffix(volume, found[0]), mark: found[1], renewal: found[2]}
}

// Key turns a clean absolute path into a part of a name that no other path has.
func Key(target string) string {
	plain := fmt.Sprintf("%.*s", maxKey, notInKey.ReplaceAllString(target, "-"))
	key := strings.ReplaceAll(strings.TrimPrefix(plain, "/"), "/", ".")
	if plain != target {
		key += fmt.Sprintf("-%.4x", sha256.Sum256([]byte(target)))
	}
	return key
}

// Source returns the name of the image volume for a path of a service, as a template. The first replica of shop_db
// gets shop_db.1.var.lib.mysql for /var/lib/mysql.
func Source(service, target string) string {
	return service + "." + SlotTemplate + "." + Key(path.Clean(target))
}

// Mount returns the mount of the image volume with the data in a path of a stack's service.
func Mount(spec *api.ServiceSpec, target string) *api.Mount {
	if model.Job(spec) {
		return marked(spec, target, jobMark)
	}
	if model.IsGlobal(spec) {
		return marked(spec, target, perNodeMark)
	}
	return marked(spec, target, "")
}

// TemporaryMount is like [Mount] for a path such as /tmp.
func TemporaryMount(spec *api.ServiceSpec, target string) *api.Mount {
	return marked(spec, target, temporaryMark)
}

// BuiltMount is like [Mount] for a path in which the project's build has the files with a fingerprint.
func BuiltMount(spec *api.ServiceSpec, target, fingerprint string) *api.Mount {
	return marked(spec, target, builtMark+fingerprint)
}

func marked(spec *api.ServiceSpec, target, mark string) *api.Mount {
	service := spec.GetAnnotations().GetName()
	base := Source(service, target)
	if model.IsGlobal(spec) || model.Job(spec) {
		base = globalBase(service, target)
	}
	labels := map[string]string{model.StackLabel: spec.GetAnnotations().GetLabels()[model.StackLabel]}
	return &api.Mount{Type: api.Mount_VOLUME, Source: base + mark, Target: target, VolumeOptions: &api.Mount_VolumeOptions{Labels: labels}}
}

// globalBase has no slot, because that of a global task is the ID of its node, which changes when the node joins again.
// The same goes for the first task of a job.
func globalBase(service, target string) string { return service + "." + Key(path.Clean(target)) }

// Renewed returns m with the volume of a renewal, which is a time in [RenewalLayout]. It returns m if that is "".
func Renewed(m *api.Mount, renewal string) *api.Mount {
	if renewal == "" {
		return m
	}
	n := parse(m.Source)
	m = model.Shallow(m)
	m.Source = n.base + n.mark + renewalMark + renewal
	return m
}

// Is reports whether m is an image volume of a service.
func Is(service string, m *api.Mount) bool {
	if m.GetType() != api.Mount_VOLUME {
		return false
	}
	n := parse(m.Source)
	return n.base == Source(service, m.Target) || n.mark != "" && n.base == globalBase(service, m.Target)
}

// HasData reports whether m is an image volume of a service that is not disposable.
func HasData(service string, m *api.Mount) bool { return Is(service, m) && !IsDisposable(m.Source) }

// MayHaveData is like [HasData], but includes the volume of a job.
func MayHaveData(service string, m *api.Mount) bool {
	return Is(service, m) && !IsBuilt(m.Source) && !IsTemporary(m.Source)
}

// IsOfReplica reports whether a volume has the name of an image volume with the data of one replica.
func IsOfReplica(volume string) bool {
	n := parse(volume)
	return n.mark == "" && baseWithSlot.MatchString(n.base)
}

// IsBuilt reports whether the project's build fills a volume.
func IsBuilt(volume string) bool { return Fingerprint(volume) != "" }

// IsTemporary reports whether a volume is that of a temporary path.
func IsTemporary(volume string) bool { return parse(volume).mark == temporaryMark }

// IsProvisional reports whether a volume is that of a build or of a job, and so has data only once it has been written to.
func IsProvisional(volume string) bool { return IsBuilt(volume) || parse(volume).mark == jobMark }

// IsDisposable reports whether a volume is provisional or temporary.
func IsDisposable(volume string) bool { return IsProvisional(volume) || IsTemporary(volume) }

// IsCache reports whether a path is, or is in, a folder whose files programs download or compute again.
func IsCache(dir string) bool {
	for name := range strings.SplitSeq(dir, "/") {
		switch name {
		case "node_modules", "__pycache__", "cache", ".cache", ".npm", ".mypy_cache", ".pytest_cache", ".ruff_cache":
			return true
		}
	}
	return false
}

// SlotOf returns the slot in which m mounts a volume. It is 0 if the source of m has no slot.
func SlotOf(m *api.Mount, volume string) (slot uint64, mountsIt bool) {
	before, after, hasSlot := strings.Cut(m.GetSource(), SlotTemplate)
	if !hasSlot {
		return 0, m.GetSource() == volume
	}
	number := strings.TrimSuffix(strings.TrimPrefix(volume, before), after)
	slot, err := strconv.ParseUint(number, 10, 64)
	return slot, err == nil && volume == before+number+after
}

// IsPerNode reports whether a volume has the data of a global service.
func IsPerNode(volume string) bool { return parse(volume).mark == perNodeMark }

// Fingerprint returns the digest of the files with which the project's build fills a volume, or "".
func Fingerprint(volume string) string {
	if fingerprint, isBuilt := strings.CutPrefix(parse(volume).mark, builtMark); isBuilt {
		return fingerprint
	}
	return ""
}

// Replaces reports whether the image volume m has taken the place of another one, which may be that of any replica.
func Replaces(m *api.Mount, volume string) bool {
	if before, _, hasSlot := strings.Cut(m.Source, SlotTemplate); hasSlot {
		if rest, ofService := strings.CutPrefix(volume, before); ofService && !strings.HasPrefix(rest, SlotTemplate) {
			volume = before + SlotTemplate + strings.TrimLeft(rest, "0123456789")
		}
	}
	return volume != m.Source && parse(volume).base == parse(m.Source).base
}

// AmongSources returns m with the renewal that its volume has among the sources of a removed service, or nil if it is
// not among them.
func AmongSources(m *api.Mount, sources []string) *api.Mount {
	wanted := parse(m.Source)
	for _, source := range sources {
		if n := parse(source); n.base == wanted.base && n.mark == wanted.mark {
			return Renewed(m, strings.TrimPrefix(n.renewal, renewalMark))
		}
	}
	return nil
}
