package inventory

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

func TestAReportSaysWhetherItHasAllContainers(t *testing.T) {
	t.Parallel()
	for count, complete := range map[int]bool{0: true, 100: true, 2000: false} {
		var containers []*skep.TaskContainer
		for i := range count {
			containers = append(containers, &skep.TaskContainer{TaskId: fmt.Sprint(i), Name: strings.Repeat("x", 200)})
		}
		report := &skep.VolumeReport{}
		AddContainers(report, containers)
		if report.ContainersComplete != complete || proto.Size(report) > maxReportBytes {
			t.Errorf("of %d containers, got %d in %d bytes, complete: %t",
				count, len(report.Containers), proto.Size(report), report.ContainersComplete)
		}
	}
}
