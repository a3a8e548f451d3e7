package docker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model/template"
)

// TestCreateRequest runs testdata/request. Each case is a task, followed by the non-empty fields of
// the create request or by the rejection error.
func TestCreateRequest(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/request", func(t *testing.T, path string) {
		t.Parallel()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			t.Helper()
			task := &api.Task{
				Id: "t1", Slot: 1, NodeId: "n1", ServiceId: "s1",
				ServiceAnnotations: &api.Annotations{Name: "web"},
			}
			output := &api.Task{}
			if err := prototext.Unmarshal([]byte(d.Input), output); err != nil {
				d.Fatalf(t, "%v", err)
			}
			proto.Merge(task, output)
			if err := check(task); err != nil {
				return "error: " + err.Error()
			}
			data := template.New(task, template.Node{ID: "n1", Hostname: "host1"})
			spec, err := data.Container(task.GetSpec().GetContainer())
			if err != nil {
				return "error: " + err.Error()
			}
			options, err := request(task, spec, data)
			if err != nil {
				return "error: " + err.Error()
			}
			if d.Cmd == "on" {
				if err := checkMountSupport(options.HostConfig.Mounts, d.CmdArgs[0].Key); err != nil {
					return "error: " + err.Error()
				}
			}
			if d.Cmd != "labels" {
				options.Config.Labels = nil
			}
			return "name " + options.Name + "\n" + strings.Join(slices.Concat(set(t, options.Config), set(t, options.HostConfig)), "\n")
		})
	})
}

// set returns the non-empty fields of part of a request, one per line.
func set(t *testing.T, part any) []string {
	t.Helper()
	text, err := json.Marshal(part)
	if err != nil {
		t.Fatal(err)
	}
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		t.Fatal(err)
	}
	nothing := []string{"null", `""`, "0", "false", "[]", "{}", "[0,0]", `{"Config":null,"Type":""}`, `{"MaximumRetryCount":0,"Name":""}`}
	var lines []string
	for name, value := range fields {
		text, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(nothing, string(text)) {
			lines = append(lines, fmt.Sprintf("%s %s", name, text))
		}
	}
	slices.Sort(lines)
	return lines
}
