package compose

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	stackschema "github.com/docker/cli/cli/compose/schema"
	"go.yaml.in/yaml/v3"
)

// schemaNode is the part of JSON Schema that describes the structure of a file.
type schemaNode struct {
	Ref                           string `json:"$ref"`
	Properties, PatternProperties map[string]*schemaNode
	Items                         *schemaNode
	OneOf, AllOf                  []*schemaNode
	Definitions                   map[string]*schemaNode
	Defs                          map[string]*schemaNode `json:"$defs"`
}

// schemaKeys returns the path of every key that a schema names. In a path, "*" stands for the name of
// an object and "[]" for the items of a list.
func schemaKeys(t *testing.T, data []byte) [][]string {
	t.Helper()
	var root schemaNode
	if err := json.Unmarshal(data, &root); err != nil {
		t.Fatal(err)
	}
	var keys [][]string
	var walk func(n *schemaNode, path ...string)
	walk = func(n *schemaNode, path ...string) {
		path = slices.Clip(path)
		if n == nil {
			return
		}
		if name := filepath.Base(n.Ref); n.Ref != "" {
			walk(root.Definitions[name], path...)
			walk(root.Defs[name], path...)
		}
		for name, child := range n.Properties {
			keys = append(keys, append(path, name))
			walk(child, append(path, name)...)
		}
		for _, child := range n.PatternProperties {
			walk(child, append(path, "*")...)
		}
		for _, child := range slices.Concat(n.OneOf, n.AllOf) {
			walk(child, path...)
		}
		walk(n.Items, append(path, "[]")...)
	}
	walk(&root)
	return keys
}

// dockerKeys returns the keys of the newest schema of docker stack deploy.
func dockerKeys(t *testing.T) [][]string {
	t.Helper()
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", "github.com/docker/cli/cli/compose/schema").Output()
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "data", "config_schema_v"+stackschema.Version(nil)+".json"))
	if err != nil {
		t.Fatal(err)
	}
	return schemaKeys(t, data)
}

func readKeyFile(t *testing.T, name string) mapping {
	t.Helper()
	var file mapping
	data, err := os.ReadFile(filepath.Join("testdata/keys", name))
	if err == nil {
		err = yaml.Unmarshal(data, &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func has(value any, path []string) bool {
	if len(path) == 0 {
		return true
	}
	var children []any
	m, _ := value.(mapping)
	switch child, ok := m[path[0]]; {
	case path[0] == "[]":
		children, _ = value.([]any)
	case path[0] == "*":
		children = slices.Collect(maps.Values(m))
	case ok:
		children = []any{child}
	}
	return slices.ContainsFunc(children, func(child any) bool { return has(child, path[1:]) })
}

// TestKeyFilesCoverTheSchema guards the files that test/engines deploys with the docker CLI.
func TestKeyFilesCoverTheSchema(t *testing.T) {
	t.Parallel()
	stack, recent, keys := readKeyFile(t, "stack.yml"), readKeyFile(t, "recent.yml"), dockerKeys(t)
	if len(keys) < 150 {
		t.Fatalf("found only %d keys in the schema", len(keys))
	}
	for _, key := range keys {
		parents := key[:len(key)-1]
		if slices.Contains(parents, "build") || slices.Contains(parents, "x-cluster-spec") {
			continue // ignored as a whole
		}
		if !has(stack, key) && !has(recent, key) {
			t.Errorf("no file in testdata/keys uses %s", strings.Join(key, "."))
		}
	}
}

// nest returns a value that has leaf at path.
func nest(path []string, leaf any) any {
	switch {
	case len(path) == 0:
		return leaf
	case path[0] == "[]":
		return []any{nest(path[1:], leaf)}
	}
	return mapping{strings.ReplaceAll(path[0], "*", "a"): nest(path[1:], leaf)}
}

// TestAnyValueIsHandled gives each key of the Compose Specification values of each type. Docker's
// loader panics on some that the schema allows, and its errors do not name the key.
func TestAnyValueIsHandled(t *testing.T) {
	t.Parallel()
	values := []any{nil, "", "a", 1, -1.5, true, []any{}, []any{"a"}, []any{1}, []any{nil}, mapping{}, mapping{"a": nil}, mapping{"a": 1}, mapping{"A b": mapping{}}}
	for _, key := range schemaKeys(t, []byte(schema.Schema)) {
		if slices.ContainsFunc(key[:len(key)-1], func(name string) bool { return name == "jobs" || name == "pre_start" || name == "build" }) {
			continue // large, and ignored as a whole
		}
		for _, value := range values {
			file, _ := nest(key, value).(mapping)
			services, _ := file["services"].(mapping)
			if service, ok := services["a"].(mapping); ok && key[2] != "image" {
				service["image"] = "a"
				if volumes := list(service["volumes"]); len(key) > 4 && key[4] != "type" && len(volumes) > 0 {
					volumes[0].(mapping)["type"] = "tmpfs"
				}
			}
			data, _ := json.Marshal(file)
			for _, project := range []bool{false, true} {
				_, err := Load(t.Context(), Options{Name: "app", Files: []string{"-"}, Stdin: bytes.NewReader(data), Compose: project})
				if err != nil && !strings.HasPrefix(err.Error(), "standard input") {
					t.Errorf("%s (project: %t): the error has no position: %v", data, project, err)
				}
			}
		}
	}
}
