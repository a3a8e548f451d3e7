package restic

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// The tags of a mark.
const (
	swarmTag    = "swarm="
	sequenceTag = "sequence="
	writerTag   = "writer="
	orderTag    = "order="
)

// The tags of a manifest.
const (
	manifestTag  = "manifest"
	continuesTag = "continues="
	takeoverTag  = "takeover"
	dataTag      = "data="
	sizeTag      = "size="
	adoptsTag    = "adopts="
	contextTag   = "context="
)

const (
	// ManifestFile is the file in the snapshot of a manifest.
	ManifestFile = "manifest.json"
	// referenceLength is how much of a snapshot's ID the tags of a manifest have.
	referenceLength = 16
)

// Manifest is what the tags of a manifest say, so that one listing gives the whole history.
type Manifest struct {
	// ID is that of its snapshot.
	ID   string
	Mark *skep.BackupMark
	// Takeover is set for one that 'backup resume' has written. DataIDs then holds the identities that it took over.
	Takeover bool
	DataIDs  []string
	// Continues has the number and the writer of the manifest from which a takeover goes on, or is nil if there is none.
	// The takeover disowns the runs after that.
	Continues *skep.BackupMark
	// Sizes holds the sizes of snapshots, by their [Reference].
	Sizes map[string]uint64
	// Contexts holds the contexts of the run's snapshots, by their [Reference].
	Contexts map[string]*skep.BackupContext
	// Adopted holds the references of the run's snapshots that lack its mark, because release 0.4.0 has made them. For a
	// takeover, it holds the snapshots after Continues that are the swarm's own: those of interrupted runs.
	Adopted []string
}

// Reference returns the name by which a manifest refers to the snapshot with an ID.
func Reference(id string) string { return id[:min(len(id), referenceLength)] }

func markTags(m *skep.BackupMark) []string {
	if m == nil {
		return nil
	}
	return []string{
		swarmTag + encodeTag(m.SwarmId), sequenceTag + strconv.FormatUint(m.Sequence, 10),
		writerTag + encodeTag(m.Writer), orderTag + m.Order.AsTime().Format(time.RFC3339Nano),
	}
}

// markIn returns the mark among some tags, or nil.
func markIn(tags []string) *skep.BackupMark {
	sequence, err := strconv.ParseUint(tagValue(tags, sequenceTag), 10, 63)
	if err != nil {
		return nil
	}
	order, err := time.Parse(time.RFC3339Nano, tagValue(tags, orderTag))
	if err != nil {
		return nil
	}
	return &skep.BackupMark{
		SwarmId: tagValue(tags, swarmTag), Sequence: sequence, Writer: tagValue(tags, writerTag), Order: timestamppb.New(order),
	}
}

func (m Manifest) tags() []string {
	tags := append([]string{skepTag, manifestTag}, markTags(m.Mark)...)
	if m.Takeover {
		tags = append(tags, takeoverTag)
	}
	if m.Continues != nil {
		tags = append(tags, fmt.Sprintf("%s%d:%s", continuesTag, m.Continues.Sequence, encodeTag(m.Continues.Writer)))
	}
	for _, id := range m.DataIDs {
		tags = append(tags, dataTag+encodeTag(id))
	}
	for _, reference := range slices.Sorted(maps.Keys(m.Sizes)) {
		tags = append(tags, fmt.Sprintf("%s%s:%d", sizeTag, reference, m.Sizes[reference]))
	}
	for _, reference := range m.Adopted {
		tags = append(tags, adoptsTag+reference)
	}
	for _, reference := range slices.Sorted(maps.Keys(m.Contexts)) {
		if encoded, err := proto.Marshal(m.Contexts[reference]); err == nil { // it came from the store, so it is valid
			tags = append(tags, contextTag+reference+":"+base64.RawURLEncoding.EncodeToString(encoded))
		}
	}
	return tags
}

// contextsIn returns the contexts among the tags of a manifest. It skips those that it cannot read.
func contextsIn(tags []string) map[string]*skep.BackupContext {
	contexts := map[string]*skep.BackupContext{}
	for _, value := range tagValues(tags, contextTag) {
		reference, text, _ := strings.Cut(value, ":")
		encoded, err := base64.RawURLEncoding.DecodeString(text)
		decoded := &skep.BackupContext{}
		if err == nil && proto.Unmarshal(encoded, decoded) == nil {
			contexts[reference] = decoded
		}
	}
	return contexts
}

func manifestIn(id string, tags []string) Manifest {
	m := Manifest{
		ID: id, Mark: markIn(tags), Takeover: slices.Contains(tags, takeoverTag),
		DataIDs: tagValues(tags, dataTag), Sizes: map[string]uint64{}, Adopted: tagValues(tags, adoptsTag),
		Contexts: contextsIn(tags),
	}
	number, writer, _ := strings.Cut(tagValue(tags, continuesTag), ":")
	if sequence, err := strconv.ParseUint(number, 10, 64); err == nil {
		m.Continues = &skep.BackupMark{Sequence: sequence, Writer: writer}
	}
	for _, value := range tagValues(tags, sizeTag) {
		reference, digits, _ := strings.Cut(value, ":")
		if size, err := strconv.ParseUint(digits, 10, 64); err == nil {
			m.Sizes[reference] = size
		}
	}
	return m
}

// WriteManifest adds a manifest that lists some data.
func (r Repository) WriteManifest(ctx context.Context, m Manifest, data []*skep.DataBackup) error {
	if markIn(m.tags()) == nil {
		return errors.New("a false snapshot has the highest possible sequence= or order= tag: " +
			"find it with 'restic snapshots', and remove it with 'restic forget'")
	}
	text, err := protojson.MarshalOptions{Multiline: true}.Marshal(&skep.BackupManifest{Mark: m.Mark, Takeover: m.Takeover, Data: data})
	if err != nil {
		return err
	}
	_, err = r.saveComplete(ctx, m.Mark.SwarmId+"-manifest", m.tags(), ManifestFile, func(w io.Writer) error {
		_, err := w.Write(append(text, '\n'))
		return err
	})
	return err
}

// ReadManifest returns the contents of a manifest.
func (r Repository) ReadManifest(ctx context.Context, id string) (*skep.BackupManifest, error) {
	var text bytes.Buffer
	if err := r.Dump(ctx, id, ManifestFile, &text); err != nil {
		return nil, err
	}
	m := &skep.BackupManifest{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text.Bytes(), m); err != nil {
		return nil, fmt.Errorf("manifest %.8s is invalid: %w", id, err)
	}
	return m, nil
}
