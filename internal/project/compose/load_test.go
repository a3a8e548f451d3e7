package compose

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/rogpeppe/go-internal/txtar"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/model"
)

// TestLoad runs the cases in testdata/*.txt. The input is stack.yml, followed by other files in
// txtar format, of which those named *.yml are overrides. The arguments are the environment. The
// command "load" prints the stack, and "check" only its warnings, and "config" prints it as YAML. Arguments
// that start with a lowercase letter are options.
func TestLoad(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/*.txt")
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			datadriven.RunTest(t, file, runCase)
		})
	}
}

func runCase(t *testing.T, d *datadriven.TestData) string {
	t.Helper()
	dir, archive := t.TempDir(), txtar.Parse([]byte("-- stack.yml --\n"+d.Input))
	o := Options{Name: "app"}
	for _, f := range archive.Files {
		if path := write(t, dir, f.Name, string(f.Data)); strings.HasSuffix(path, ".yml") {
			o.Files = append(o.Files, path)
		}
	}
	for _, arg := range d.CmdArgs {
		switch arg.Key {
		case "compose":
			o.Compose = true
		case "ignore-unsupported":
			o.IgnoreUnsupported = true
		case "several-machines":
			o.Swarm = func(string) Swarm { return Swarm{SeveralMachines: true} }
		case "last-ran-on-worker":
			o.Swarm = func(string) Swarm { return Swarm{Node: "m1", SeveralMachines: true, Machines: []string{"w1"}} }
		case "data-on-worker":
			claim := &skep.VolumeClaim{Service: "app_web", Slot: 1, Source: "app_data", Volume: "app_data", NodeId: "w1"}
			o.Swarm = func(string) Swarm {
				return Swarm{Node: "m1", SeveralMachines: true, Machines: []string{"w1"}, Claims: []*skep.VolumeClaim{claim}}
			}
		case "profile":
			o.Profiles = arg.Vals
		case "env-file":
			for _, name := range arg.Vals {
				o.EnvFiles = append(o.EnvFiles, filepath.Join(dir, name))
			}
		default:
			o.Env = append(o.Env, arg.Key+"="+strings.Join(arg.Vals, ","))
		}
	}
	var out string
	switch stack, err := Load(t.Context(), o); {
	case err != nil:
		out = "error: " + err.Error() + "\n"
		if invalid, ok := errors.AsType[*Error](err); ok {
			out += describe(t, &Stack{Warnings: invalid.Warnings})
		}
	case d.Cmd == "check":
		out = describeNotes(stack)
	case d.Cmd == "config":
		data, err := stack.YAML()
		if err != nil {
			t.Fatal(err)
		}
		out = string(data) + describeNotes(stack)
	default:
		out = describe(t, stack)
	}
	return strings.ReplaceAll(strings.ReplaceAll(out, `"`+dir, `"DIR`), dir+"/", "")
}

func write(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o600), os.Chmod(path, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func describe(t *testing.T, s *Stack) string {
	t.Helper()
	var out strings.Builder
	spec := func(kind string, m proto.Message) {
		data, err := protojson.Marshal(m)
		if err == nil {
			data, err = json.Marshal(json.RawMessage(data)) // removes protojson's random spaces
		}
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&out, "%s %s\n", kind, strings.ReplaceAll(string(data), `"`+model.StackLabel+`":"app"`, "STACK"))
	}
	for _, n := range s.Networks {
		spec("network", n.Spec)
	}
	for _, secret := range s.Secrets {
		spec("secret", secret.Spec)
	}
	for _, c := range s.Configs {
		spec("config", c.Spec)
	}
	for _, service := range s.Services {
		spec("service", service.Spec)
		for _, d := range service.DependsOn {
			fmt.Fprintf(&out, "  after %s %s optional=%t (%s)\n", d.Service, d.Condition, d.Optional, d.Source)
		}
	}
	for _, e := range s.External {
		fmt.Fprintf(&out, "external %s %s (%s)\n", e.Kind, e.Name, e.Source)
	}
	return out.String() + describeNotes(s)
}

func describeNotes(s *Stack) string {
	var out strings.Builder
	for _, service := range s.Services {
		for _, e := range service.Exposures {
			fmt.Fprintln(&out, e)
		}
		if service.Mounts.GetPin() != nil {
			fmt.Fprintln(&out, "local:", service.Spec.Annotations.Name)
		}
		for _, p := range service.LocalPaths {
			fmt.Fprintf(&out, "  %s missing=%t\n", p.Path, p.Missing)
		}
	}
	for _, w := range s.Warnings {
		fmt.Fprintln(&out, "warning:", w)
	}
	return out.String()
}
