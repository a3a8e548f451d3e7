package restic

import (
	"cmp"
	"context"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// The tags of snapshots. Those that end with "=" are followed by a value.
const (
	skepTag       = "skep"
	unfinishedTag = "unfinished"
	wholeTag      = "whole"
	nameTag       = "name="
	nodeTag       = "node="
	methodTag     = "method="
)

// The name of the file in a snapshot of a stream.
const (
	OutputFile = "output"
	StateFile  = "swarm.backup"
	ImagesFile = "layers.tar"
)

// methodNames are part of the layout.
var methodNames = map[skep.BackupMethod]string{
	skep.BackupMethod_BACKUP_METHOD_PAUSED: "paused", skep.BackupMethod_BACKUP_METHOD_UNCHANGED: "unchanged",
	skep.BackupMethod_BACKUP_METHOD_LIVE: "live", skep.BackupMethod_BACKUP_METHOD_INCONSISTENT: "inconsistent",
	skep.BackupMethod_BACKUP_METHOD_OUTPUT: "output", skep.BackupMethod_BACKUP_METHOD_STATE: "state",
	skep.BackupMethod_BACKUP_METHOD_IMAGES: "images",
}

// ImagesID returns the identity of the shipped images that belong to the state with an identity.
func ImagesID(stateID string) string { return stateID + "-images" }

// Subject is what a snapshot is of.
type Subject struct {
	DataID, Name, Hostname string
	// Mark is that of the run. A leader of release 0.4.0 has none.
	Mark *skep.BackupMark
}

// encodeTag escapes a value, because a tag cannot hold a comma.
func encodeTag(value string) string { return strings.ReplaceAll(url.PathEscape(value), "%2F", "/") }

// tags returns the tags of a new snapshot, with those that say whether it is whole.
func (s Subject) tags(status ...string) []string {
	return slices.Concat([]string{skepTag}, status, []string{nameTag + encodeTag(s.Name), nodeTag + encodeTag(s.Hostname)}, markTags(s.Mark))
}

// flags returns the options that label a snapshot that has yet to be committed.
func (s Subject) flags() []string {
	return []string{"--host", s.DataID, "--tag", strings.Join(s.tags(unfinishedTag), ",")}
}

// Snapshots returns Skep's whole snapshots, oldest first.
func (r Repository) Snapshots(ctx context.Context) ([]*skep.BackupSnapshot, error) {
	h, err := r.History(ctx)
	return h.Snapshots, err
}

// History lists all of Skep's snapshots.
func (r Repository) History(ctx context.Context) (History, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	listed, err := r.listTagged(ctx, skepTag)
	if err != nil {
		return History{}, err
	}
	var snapshots []*skep.BackupSnapshot
	var manifests []Manifest
	var access []AccessSnapshot
	for _, l := range withoutRepaired(listed) {
		s := l.snapshot()
		isWhole := slices.Contains(l.Tags, wholeTag) && s.Method != skep.BackupMethod_BACKUP_METHOD_UNSPECIFIED
		switch {
		case isWhole:
			snapshots = append(snapshots, s)
		case slices.Contains(l.Tags, unfinishedTag):
			s.Method = skep.BackupMethod_BACKUP_METHOD_UNSPECIFIED
			snapshots = append(snapshots, s)
		case slices.Contains(l.Tags, manifestTag) && s.Mark != nil:
			manifests = append(manifests, manifestIn(l.ID, l.Tags))
		case slices.Contains(l.Tags, accessTag) && s.Mark != nil:
			access = append(access, accessIn(l.ID, l.Tags))
		}
	}
	h := NewHistory(snapshots, manifests)
	h.Access = access
	return h, nil
}

// listedSnapshot is an entry in restic's list.
type listedSnapshot struct {
	ID, Hostname string
	// Original is the ID of the snapshot from which restic has derived this one.
	Original string
	Time     time.Time
	Tags     []string
	// Summary is set since restic 0.17.
	Summary struct {
		Bytes *uint64 `json:"total_bytes_processed"`
	}
}

// withoutRepaired drops what 'restic repair snapshots' has made of damaged snapshots: those keep their tags, but lack
// parts of files. Such a snapshot derives from one in a manifest and, unlike after 'restic rewrite', claims the same size.
func withoutRepaired(listed []listedSnapshot) []listedSnapshot {
	sizes := map[string]uint64{}
	for _, l := range listed {
		maps.Copy(sizes, manifestIn(l.ID, l.Tags).Sizes)
	}
	return slices.DeleteFunc(listed, func(l listedSnapshot) bool {
		size, replaces := sizes[Reference(l.Original)]
		sameSize := l.Summary.Bytes != nil && *l.Summary.Bytes == size
		// A state is not committed, so a mere copy derives from it. Its encryption reveals any loss.
		isState := l.snapshot().Method == skep.BackupMethod_BACKUP_METHOD_STATE
		return slices.Contains(l.Tags, "repaired") || replaces && sameSize && !isState
	})
}

func (l listedSnapshot) snapshot() *skep.BackupSnapshot {
	s := &skep.BackupSnapshot{
		Id: l.ID, Time: timestamppb.New(l.Time), DataId: l.Hostname, SizeBytes: l.Summary.Bytes,
		Name: tagValue(l.Tags, nameTag), Hostname: tagValue(l.Tags, nodeTag), Mark: markIn(l.Tags),
	}
	for method, name := range methodNames {
		if name == tagValue(l.Tags, methodTag) {
			s.Method = method
		}
	}
	return s
}

func tagValue(tags []string, prefix string) string { return cmp.Or(tagValues(tags, prefix)...) }

func tagValues(tags []string, prefix string) (values []string) {
	for _, tag := range tags {
		if encoded, found := strings.CutPrefix(tag, prefix); found {
			value, _ := url.PathUnescape(encoded)
			values = append(values, strings.ToValidUTF8(value, "?"))
		}
	}
	return values
}

// Restore writes a snapshot into the directory target, where it has one entry, and reads it back to verify it.
func (r Repository) Restore(ctx context.Context, id, target string) error {
	args := []string{"restore", "--quiet", "--no-lock", "--verify", "--target", target, id}
	if r.restoresHoles(ctx) {
		args = append(args, "--sparse")
	}
	return r.run(ctx, call{args: args, urgent: true})
}

// Dump writes one file of a snapshot to w.
func (r Repository) Dump(ctx context.Context, id, file string, w io.Writer) error {
	return r.run(ctx, call{args: []string{"dump", "--no-lock", id, "/" + file}, stdout: w, urgent: true})
}
