package inventorynode

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api/skep"
	"skep/internal/data/inventory"
)

// framing is the most that a report adds to the size of one of its entries.
const framing = 8

// section is a list in a report.
type section struct {
	field protoreflect.Name // of skep.VolumeReport
	// maxEntries is zero if the list needs no limit, or if the code that makes it applies one.
	maxEntries int
}

// sections lists what a report holds after its volumes. Each section takes the room that those above it have left,
// so the last one is the first to give way.
var sections = []section{
	// These keep a running task from outdated data, and from a second writer.
	{field: "move_records"},
	{field: "containers"},

	// These keep a deploy from leaving data behind, or from giving it to the wrong container.
	{field: "files"},
	{field: "compose_containers"},
	{field: "compose_folders"},
	{field: "compose_host_names"},
	{field: "bridge_networks", maxEntries: 100},
	{field: "compose_predecessors"},
	{field: "image_uses"},
	{field: "tags"},
	{field: "found_folders"},
	{field: "stopped_compose_containers"},

	// These lead to advice.
	{field: "unmet_assumptions"},
	{field: "failing_compose_checks"},
	{field: "stale_copies"},
	{field: "compose_duplicates"},
	{field: "small_compose_volumes"},
	{field: "tasks_without_resolver", maxEntries: 200},
	{field: "neighbours", maxEntries: 300},
}

// Fill adds the lists of found to a report that [Take] has returned, as far as it has room.
func Fill(report, found *skep.VolumeReport) {
	// The leader replicates only a report that has changed, so the order must not depend on the engine.
	// The callers share these lists with later reports, so each one is sorted in a copy.
	found.BridgeNetworks = slices.Sorted(slices.Values(found.BridgeNetworks))
	found.TasksWithoutResolver = slices.Sorted(slices.Values(found.TasksWithoutResolver))
	found.Containers = slices.SortedFunc(slices.Values(found.Containers), func(a, b *skep.TaskContainer) int {
		return strings.Compare(a.TaskId, b.TaskId)
	})

	room := inventory.MaxReportBytes - proto.Size(report) - framing // for containers_complete
	for _, s := range sections {
		room = s.copyFitting(report, found, room)
	}
	report.ContainersComplete = room >= 0 && len(report.Containers) == len(found.Containers)
}

// copyFitting copies each entry of the section that fits into room, and returns the bytes that remain.
func (s section) copyFitting(report, found *skep.VolumeReport, room int) int {
	field := report.ProtoReflect().Descriptor().Fields().ByName(s.field)
	entries := found.ProtoReflect().Get(field).List()
	count := entries.Len()
	if s.maxEntries > 0 {
		count = min(count, s.maxEntries)
	}
	for i := range count {
		size := sizeOf(field, entries.Get(i)) + framing
		if size <= room {
			report.ProtoReflect().Mutable(field).List().Append(entries.Get(i))
			room -= size
		}
	}
	return room
}

// sizeOf returns the size of an entry in a list of strings or messages.
func sizeOf(field protoreflect.FieldDescriptor, entry protoreflect.Value) int {
	if field.Kind() == protoreflect.StringKind {
		return len(entry.String())
	}
	return proto.Size(entry.Message().Interface())
}
