package compose

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"
	"golang.org/x/text/encoding/unicode"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

func loadProjectIn(t *testing.T, files map[string]string) (*Stack, error) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		write(t, dir, name, content)
	}
	return Load(t.Context(), Options{Name: "app", Compose: true, Files: []string{filepath.Join(dir, "compose.yml")}})
}

func TestProjectLimits(t *testing.T) {
	t.Parallel()
	const service, expansion = "services:\n  web:\n    image: web\n", "the files expand to more than"
	half := "x-a: [" + strings.Repeat("["+strings.Repeat("a,", 1000)+"],", maxValues/2000) + "]\n"
	diamond, doubling, heirs := map[string]string{"12.yml": service}, "A0=aaaaaaaa\n", ""
	for i := range 12 {
		diamond[fmt.Sprint(i, ".yml")] = fmt.Sprintf("include: [%d.yml, %[1]d.yml]\n", i+1)
	}
	diamond["compose.yml"] = diamond["0.yml"]
	for i := range 200 {
		doubling += fmt.Sprintf("A%d=$A%d$A%[2]d\n", i+1, i)
		heirs += fmt.Sprintf("  s%d: {extends: web}\n", i)
	}
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"files together": {map[string]string{"compose.yml": half + "include: [a.yml]", "a.yml": half + service}, expansion},
		"diamond":        {diamond, "more than 1000 files"},
		"large include":  {map[string]string{"compose.yml": "include: [a.yml]", "a.yml": strings.Repeat("#", 2<<20)}, "a.yml is too large"},
		"device":         {map[string]string{"compose.yml": "include: [/dev/zero]"}, "there is no file /dev/zero"},
		"extends":        {map[string]string{"compose.yml": service + "    command: [" + strings.Repeat("a,", 1000) + "]\n" + heirs}, expansion},
		"ports":          {map[string]string{"compose.yml": service + "    ports: [1-60000, 1-60000/udp]"}, expansion},
		".env":           {map[string]string{"compose.yml": service, ".env": doubling}, expansion},
		"env_file":       {map[string]string{"compose.yml": service + "    env_file: /dev/zero"}, "/dev/zero is too large"},
	} {
		if _, err := loadProjectIn(t, c.files); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %.300v, want %q", name, err, c.want)
		}
	}
}

// numbered repeats a format with the numbers from 1 to n.
func numbered(format string, n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i+1)
	}
	return text.String()
}

func TestShapesThatTakeQuadraticTimeAreLimited(t *testing.T) {
	t.Parallel()
	const service, tooLong = "services:\n  web:\n    image: web\n", "entries, and the maximum is 5000"
	repeating := func(start, format string) func(int) map[string]string {
		return func(n int) map[string]string { return map[string]string{"compose.yml": start + numbered(format, n)} }
	}
	chain := func(n int) map[string]string {
		files := map[string]string{"compose.yml": "include: [1.yml]", fmt.Sprint(n, ".yml"): service}
		for i := 1; i < n; i++ {
			files[fmt.Sprint(i, ".yml")] = fmt.Sprintf("include: [%d.yml]", i+1)
		}
		return files
	}
	includedOverrides := func(n int) map[string]string {
		return map[string]string{"compose.yml": "include: [{path: [" + strings.Repeat("a.yml,", n+1) + "]}]", "a.yml": service}
	}
	for name, c := range map[string]struct {
		files func(n int) map[string]string
		limit int
		want  string
	}{
		"variables":          {repeating(service+"    environment:\n", "      V%d: a\n"), maxEntries, "compose.yml:5: the mapping or list"},
		"list":               {repeating(service+"x-a:\n", "  - %d\n"), maxEntries, tooLong},
		"reset":              {repeating(service+"    labels: !reset\n", "      l%d: a\n"), maxEntries, tooLong},
		"top level":          {repeating(service, "x-%d: a\n"), maxEntries - 1, tooLong},
		"includes":           {chain, maxIncludeDepth, "nested more than 20 levels"},
		"documents":          {repeating(service, "---\nx-a: %d\n"), maxOverrides, "more than 200 override files"},
		"included overrides": {includedOverrides, maxOverrides, "more than 200 override files"},
	} {
		if _, err := loadProjectIn(t, c.files(c.limit)); err != nil {
			t.Errorf("%s at the limit: %.300v", name, err)
		}
		if _, err := loadProjectIn(t, c.files(c.limit+1)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %.300v, want %q", name, err, c.want)
		}
	}
}

func TestProjectWithManyPathsThroughItsDependencies(t *testing.T) {
	t.Parallel()
	text := strings.ReplaceAll(largeStack(60), "$HOME", "a")
	stack, err := loadProjectIn(t, map[string]string{"compose.yml": text})
	if err != nil || len(stack.Services) != 60 {
		t.Fatalf("got %v, want 60 services", err)
	}
	if got := stack.Services[2].DependsOn; len(got) != 2 {
		t.Errorf("got the dependencies %v, want two", got)
	}
	for _, closing := range []string{"depends_on: [s59]", "links: [s59]"} {
		cyclic := strings.Replace(text, "s0: {image: a}", "s0: {image: a, "+closing+"}", 1)
		if _, err := loadProjectIn(t, map[string]string{"compose.yml": cyclic}); err == nil || !strings.Contains(err.Error(), "dependency cycle") {
			t.Errorf("%s: got %.300v, want a cycle", closing, err)
		}
	}
}

func TestTooManyServicesAreRefusedBeforeTheyAreLoaded(t *testing.T) {
	t.Parallel()
	var text strings.Builder
	text.WriteString("services:\n")
	for i := range 40_000 {
		fmt.Fprintf(&text, "  s%d: {image: a}\n", i)
	}
	for _, isProject := range []bool{false, true} {
		_, err := Load(t.Context(), Options{Name: "app", Compose: isProject, Files: []string{"-"}, Stdin: strings.NewReader(text.String())})
		if want := "standard input:1: services: the stack is too large"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("project %v: got %.300v, want %q", isProject, err, want)
		}
	}
}

func TestProjectEncodings(t *testing.T) {
	t.Parallel()
	utf16 := func(s string) string {
		s, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(s)
		return s
	}
	for name, encode := range map[string]func(string) string{
		"CRLF": strings.NewReplacer("\n", "\r\n").Replace, "BOM": func(s string) string { return "\ufeff" + s }, "UTF-16": utf16,
	} {
		stack, err := loadProjectIn(t, map[string]string{
			"compose.yml": encode("include: [a/web.yml]\n"), ".env": encode("TAG=\"1\"\nB=b\n"), "a/a.env": encode("A=$B\n"),
			"a/web.yml": encode("services:\n  web:\n    image: web:$TAG\n    env_file: a.env\n"),
		})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if c := stack.Services[0].Spec.Task.GetContainer(); c.Image != "web:1" || fmt.Sprint(c.Env) != "[A=b]" {
			t.Errorf("%s: got image %q and variables %q", name, c.Image, c.Env)
		}
	}
}

func TestMountedFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	text := "services:\n  web:\n    image: web\n    volumes:\n"
	for name, mode := range map[string]os.FileMode{"plain": 0o664, "script": 0o775, "private": 0o600, strings.Repeat("é long", 30): 0o644} {
		if err := os.Chmod(write(t, dir, "project/"+name, "x"), mode); err != nil {
			t.Fatal(err)
		}
		text += fmt.Sprintf("      - ./%s:/%o:ro\n", name, mode)
	}
	write(t, dir, "project/large", strings.Repeat("x", model.MaxConfigSize+1))
	write(t, dir, "outside", "x")
	file := write(t, dir, "project/compose.yml", text+"      - ./large:/large:ro\n      - ../outside:/outside:ro\n")
	stack, err := Load(t.Context(), Options{Compose: true, Files: []string{file}})
	if err != nil {
		t.Fatal(err)
	}
	c := stack.Services[0].Spec.Task.GetContainer()
	if len(c.Configs) != 4 || len(stack.Services[0].LocalPaths) != 2 {
		t.Fatalf("got configs %v and mounts %v, want only the large and the outside file mounted", c.Configs, c.Mounts)
	}
	want := map[string]string{"/664": "444 0", "/644": "444 0", "/775": "555 0", "/600": fmt.Sprint("400 ", os.Getuid())}
	for _, r := range c.Configs {
		if f := r.GetFile(); fmt.Sprintf("%o %s", f.Mode, f.Uid) != want[f.Name] {
			t.Errorf("%s has mode %o and owner %s, want %s", f.Name, f.Mode, f.Uid, want[f.Name])
		}
	}
	for _, config := range stack.Configs {
		if err := model.CheckConfig(config.Spec); err != nil {
			t.Error(err)
		}
	}
}

func TestResolvedStackGivesTheSameSpecs(t *testing.T) {
	t.Parallel()
	first, err := Load(t.Context(), Options{Name: "app", Files: []string{"testdata/keys/stack.yml", "testdata/keys/override.yml"}, Env: []string{"HOME=/home/a"}})
	if err != nil {
		t.Fatal(err)
	}
	data, err := first.YAML()
	if err != nil {
		t.Fatal(err)
	}
	second, err := Load(t.Context(), Options{Name: "app", Files: []string{write(t, t.TempDir(), "stack.yml", string(data))}})
	if err != nil || len(second.Services) != len(first.Services) {
		t.Fatalf("got %v from:\n%s", err, data)
	}
	for i, s := range first.Services {
		if !proto.Equal(s.Spec, second.Services[i].Spec) {
			t.Errorf("got  %v\nwant %v", second.Services[i].Spec, s.Spec)
		}
	}
}

func TestSecurityOptionsNeedEnginesThatApplyThem(t *testing.T) {
	t.Parallel()
	var nodes []*api.Node
	for host, version := range map[string]string{"old": "20.10.24+dfsg1", "new": "25.0.0", "process": "0.3.0"} {
		description := &api.NodeDescription{Hostname: host, Engine: &api.EngineDescription{EngineVersion: version}}
		nodes = append(nodes, &api.Node{Description: description})
	}
	file := write(t, t.TempDir(), "compose.yml", `services:
  plain: {image: web}
  placed: {image: web, security_opt: [no-new-privileges], deploy: {placement: {constraints: [node.hostname==new]}}}
  web:
    image: web
    security_opt: [no-new-privileges]
`)
	for _, ignore := range []bool{false, true} {
		stack, err := Load(t.Context(), Options{Name: "app", Compose: true, IgnoreUnsupported: ignore, Files: []string{file}})
		if err != nil {
			t.Fatal(err)
		}
		found, err := stack.CheckEngines(nodes)
		if refusal, ok := errors.AsType[*Error](err); ok {
			found = refusal.Problems
		}
		const want = "compose.yml:6: services.web.security_opt: has no effect on old, because"
		if (err == nil) != ignore || len(found) != 1 || !strings.Contains(found[0].String(), want) {
			t.Errorf("with IgnoreUnsupported %t, got %q and %v", ignore, found, err)
		}
	}
}

// The test is not parallel, because the logger is global.
func TestLibrariesLogNothing(t *testing.T) {
	var logged strings.Builder
	logrus.SetOutput(&logged)
	_, err := loadProjectIn(t, map[string]string{"compose.yml": `
services: {web: {image: web$UNSET, init: "yes", networks: [proxy]}}
networks: {proxy: {external: {name: proxy}}}
`})
	if err != nil || logged.Len() > 0 {
		t.Errorf("got %v and the log %q", err, &logged)
	}
}

func TestPathsWithPWDAreRelative(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, dir, "site.conf", "x")
	for prefix, want := range map[string]int{"${PWD}": 1, dir: 0} {
		file := write(t, dir, "compose.yml", fmt.Sprintf(
			`services: {web: {image: web, volumes: ["%s/site.conf:/a:ro", "%[1]s/data:/b", "%s2:/c"]}}`, prefix, dir))
		stack, err := Load(t.Context(), Options{Name: "app", Compose: true, Files: []string{file}, Env: []string{"PWD=" + dir}})
		if err != nil {
			t.Fatal(err)
		}
		if paths := stack.Services[0].LocalPaths; len(stack.Configs) != want || len(paths) != want {
			t.Errorf("%s: got %d configs and the local paths %v, want %d of each", prefix, len(stack.Configs), paths, want)
		}
	}
}

func TestVariablesOfABuild(t *testing.T) {
	t.Parallel()
	s, err := loadProjectIn(t, map[string]string{
		".env": "HOST=example.com\nTOKEN=a\nEMPTY=\nAPI=https://${DOMAIN}/api\n",
		"compose.yml": `
services:
  base:
    build: {context: ., args: ["INHERITED=${OF_BASE}", "REPLACED=${UNUSED}", TOKEN]}
  web:
    extends: base
    build:
      args: {URL: "${HOST}${PATH_PART}${EMPTY}", LEVEL: "${LEVEL:-1}", REPLACED: fixed, API: "${API}", PASSED: }
      secrets: [token]
secrets:
  token: {environment: NPM_TOKEN}
`})
	if err != nil {
		t.Fatal(err)
	}
	b := s.Services[1].Build
	if !slices.Equal(b.Variables, []string{"HOST", "TOKEN"}) || !slices.Equal(b.Unset, []string{"API", "DOMAIN", "OF_BASE", "PASSED", "PATH_PART"}) {
		t.Errorf("got the variables %q, and the unset %q", b.Variables, b.Unset)
	}
	for _, want := range []string{
		"PASSED is not set, so the build does not get that argument", "NPM_TOKEN is not set, so the build does not get the secret token",
	} {
		if notes := fmt.Sprint(b.Omitted); !strings.Contains(notes, want) {
			t.Errorf("got %s, want %q", notes, want)
		}
	}
}

func TestBuildMayLoseItsProxy(t *testing.T) {
	t.Parallel()
	const file = `services: {web: {build: {context: ., args: [HTTP_PROXY, no_proxy, "HTTPS_PROXY=${HTTPS_PROXY}", API_PROXY]}}}`
	s, err := loadProjectIn(t, map[string]string{"compose.yml": file})
	if err != nil {
		t.Fatal(err)
	}
	if unset := s.Services[0].Build.Unset; !slices.Equal(unset, []string{"API_PROXY"}) {
		t.Errorf("got the unset variables %q", unset)
	}
}

func TestLeaveBehindIsSentAsMove(t *testing.T) {
	t.Parallel()
	const file = `services: {web: {image: a, deploy: {labels: {skep.local-data: leave-behind}}}}`
	if got := loadShop(t, t.TempDir(), file, true, Swarm{}).Services[0].Spec.Annotations.Labels["skep.local-data"]; got != "move" {
		t.Errorf("got %q", got)
	}
}
