package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestEncodingsGiveTheSameStack(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/keys")); err != nil {
		t.Fatal(err)
	}
	load := func(encode func(string) string) string {
		for _, name := range []string{"stack.yml", "override.yml", "first.env", "second.env"} {
			data, err := os.ReadFile(filepath.Join("testdata/keys", name))
			if err != nil {
				t.Fatal(err)
			}
			write(t, dir, name, encode(string(data)))
		}
		stack, err := Load(t.Context(), Options{Name: "app", Files: []string{dir + "/stack.yml", dir + "/override.yml"}, Env: []string{"HOME=/home/a"}})
		if err != nil {
			t.Fatal(err)
		}
		return describe(t, stack)
	}
	want := load(strings.Clone)
	if strings.Contains(want, "from-dotenv") {
		t.Error(".env was read")
	}
	for name, encode := range map[string]func(string) string{
		"CRLF":       strings.NewReplacer("\n", "\r\n").Replace,
		"BOM":        func(s string) string { return "\ufeff" + s },
		"no version": strings.NewReplacer(`version: "3.9"`, "").Replace,
		"version 2":  strings.NewReplacer(`version: "3.9"`, "version: 2.4").Replace,
		"UTF-16": func(s string) string {
			s, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(s)
			return s
		},
	} {
		if got := load(encode); got != want {
			t.Errorf("%s gives\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	const service = "services:\n  web:\n    image: web\n"
	// doubling returns anchors that each use the previous one twice.
	doubling := func(first, format string, levels int) string {
		text := "x-0: &a0 " + first + "\n"
		for i := range levels {
			text += fmt.Sprintf("x-%d: &a%[1]d ", i+1) + fmt.Sprintf(format, i) + "\n"
		}
		return text
	}
	const expansion = "the files expand to more than 100000 values or 16 MiB"
	for name, c := range map[string]struct{ text, want string }{
		"empty":       {"# nothing\n", "standard input: the file is empty"},
		"binary":      {"\x00\x01", "not UTF-8 text"},
		"file":        {service + strings.Repeat("#", 1<<20), "standard input is too large"},
		"aliases":     {doubling("a", "[*a%[1]d, *a%[1]d]", 30), expansion},
		"merges":      {doubling("{}", "{<<: [*a%[1]d, *a%[1]d]}", 30), expansion},
		"long values": {doubling(strings.Repeat("a", 1<<19), "[*a%[1]d, *a%[1]d]", 6), expansion},
		"variables":   {"x-a: " + strings.Repeat("$LARGE ", 1000), expansion},
		"references":  {"x-a: " + strings.Repeat("${A}", 1001), "more than 1000 variables"},
		"depth":       {"x-a: " + strings.Repeat("[", 70) + strings.Repeat("]", 70), "nested more than 64 levels"},
		"env file":    {service + "    env_file: /dev/zero", "services.web.env_file: /dev/zero is too large"},
		"secret":      {service + "secrets: {a: {file: /dev/zero}}", "secrets.a.file: /dev/zero is too large"},
		"config":      {service + "configs: {a: {file: /dev/zero}}", "configs.a.file: /dev/zero is too large"},
	} {
		_, err := Load(t.Context(), Options{Name: "app", Files: []string{"-"}, Stdin: strings.NewReader(c.text), Env: []string{"LARGE=" + strings.Repeat("a", 1<<16)}})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %.300v, want %q", name, err, c.want)
		}
	}
}

// largeStack returns n services that each depend on the two before them, so that the number of paths
// through the dependencies is exponential.
func largeStack(n int) string {
	var text strings.Builder
	text.WriteString("services:\n  s0: {image: a}\n  s1: {image: a}\n")
	for i := 2; i < n; i++ {
		fmt.Fprintf(&text, "  s%d: {image: a, depends_on: [s%d, s%d], ports: [\"%d:80\"], environment: {A: $HOME}, deploy: {replicas: 2}}\n", i, i-1, i-2, 8000+i)
	}
	return text.String()
}

func TestLargeStack(t *testing.T) {
	t.Parallel()
	stack, err := Load(t.Context(), Options{Name: "app", Files: []string{"-"}, Stdin: strings.NewReader(largeStack(100))})
	if err != nil || len(stack.Services) != 100 {
		t.Fatalf("got %v, want 100 services", err)
	}
}

// The test is not parallel, because it measures what the process allocates.
func TestOversizedStackIsRefusedBeforeAllFilesAreRead(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "large", strings.Repeat("x", 500_000))
	for _, section := range []string{"configs", "secrets"} {
		text := "services: {web: {image: web}}\n" + section + ":\n"
		for i := range 2000 {
			text += fmt.Sprintf("  c%04d: {file: large}\n", i)
		}
		write(t, dir, "stack.yml", text)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Load(t.Context(), Options{Name: "app", Files: []string{dir + "/stack.yml"}})
		runtime.ReadMemStats(&after)
		want := section + ".c0134: the stack is too large: the maximum is 5000 objects and 64 MiB"
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated >= 2000*500_000 {
			t.Errorf("%s: allocated %d MiB, enough for every file", section, allocated>>20)
		}
	}
}
