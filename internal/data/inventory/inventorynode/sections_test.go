package inventorynode

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api/skep"
	"skep/internal/data/inventory"
)

func taskContainers(count int) (containers []*skep.TaskContainer) {
	for i := range count {
		containers = append(containers, &skep.TaskContainer{TaskId: fmt.Sprint(i), Name: strings.Repeat("x", 200)})
	}
	return containers
}

// listsOfReport returns the fields of a report that are lists, without the volumes.
func listsOfReport() (lists []protoreflect.FieldDescriptor) {
	fields := (&skep.VolumeReport{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); field.IsList() && field.Name() != "volumes" {
			lists = append(lists, field)
		}
	}
	return lists
}

// flood gives a list so many large entries that it alone would overfill a report.
func flood(report *skep.VolumeReport, field protoreflect.FieldDescriptor) {
	const entries = 100
	text := strings.Repeat("x", 2*inventory.MaxReportBytes/entries)
	list := report.ProtoReflect().Mutable(field).List()
	for range entries {
		if field.Kind() == protoreflect.StringKind {
			list.Append(protoreflect.ValueOfString(text))
		} else {
			list.AppendMutable().Message().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 999, protowire.BytesType), text))
		}
	}
}

func TestAReportSaysWhetherItHasAllContainers(t *testing.T) {
	t.Parallel()
	for count, complete := range map[int]bool{0: true, 100: true, 2000: false} {
		report := &skep.VolumeReport{}
		Fill(report, &skep.VolumeReport{Containers: taskContainers(count)})
		if report.ContainersComplete != complete || proto.Size(report) > inventory.MaxReportBytes {
			t.Errorf("of %d containers, got %d in %d bytes, complete: %t",
				count, len(report.Containers), proto.Size(report), report.ContainersComplete)
		}
	}
}

func TestTheContainersOfTasksGiveWayOnlyToVolumesAndMoveRecords(t *testing.T) {
	t.Parallel()
	found := &skep.VolumeReport{Containers: taskContainers(1000)}
	for _, field := range listsOfReport() {
		if field.Name() != "containers" && field.Name() != "move_records" {
			flood(found, field)
		}
	}
	report := &skep.VolumeReport{}
	Fill(report, found)
	if len(report.Containers) != 1000 || !report.ContainersComplete {
		t.Errorf("got %d of 1000 containers, complete: %t", len(report.Containers), report.ContainersComplete)
	}
	if size := proto.Size(report); size > inventory.MaxReportBytes {
		t.Errorf("the report has %d bytes", size)
	}
}

func TestEveryListIsReportedAsFarAsThereIsRoom(t *testing.T) {
	t.Parallel()
	for _, field := range listsOfReport() {
		report, found := &skep.VolumeReport{}, &skep.VolumeReport{}
		flood(found, field)
		Fill(report, found)
		if size := proto.Size(report); size < inventory.MaxReportBytes*9/10 || size > inventory.MaxReportBytes {
			t.Errorf("with too many %s, the report has %d bytes; each list needs a row in sections", field.Name(), size)
		}
	}
}

func TestAReportHasTheFirstBridgesByName(t *testing.T) {
	t.Parallel()
	var names []string
	for i := range 150 {
		names = append(names, fmt.Sprintf("net%03d", i))
	}
	listed := slices.Clone(names)
	slices.Reverse(listed)
	report := &skep.VolumeReport{}
	Fill(report, &skep.VolumeReport{BridgeNetworks: listed})
	if !slices.Equal(report.BridgeNetworks, names[:100]) {
		t.Errorf("got %v", report.BridgeNetworks)
	}
}
