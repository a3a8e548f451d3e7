package specflags

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEnvFile(t *testing.T) {
	t.Setenv("INHERITED", "yes")
	file := filepath.Join(t.TempDir(), "env")
	for _, c := range []struct{ name, content, want, problem string }{
		{"comments", "# one\n\n  A=1\nB=", "A=1|B=|Z=flag", ""},
		{"literal values", "A=\"x y\" # z \n", `A="x y" # z |Z=flag`, "part of the value of A"},
		{"trailing space", "A=1\nB=2 \n", "A=1|B=2 |Z=flag", "env:2: surrounding spaces are part of the value of B"},
		{"leading space", "A= 1\n", "A= 1|Z=flag", "surrounding spaces"},
		{"BOM and CRLF", "\ufeffA=1\r\nB=2\r\n", "A=1|B=2|Z=flag", ""},
		{"CR", "A=1\rB=2\r", "A=1|B=2|Z=flag", ""},
		{"UTF-16", "\xff\xfeA\x00=\x00\xe9\x00\r\x00\n\x00", "A=é|Z=flag", ""},
		{"precedence", "Z=file\nA=1\nA=2\n", "Z=flag|A=2", ""},
		{"bare names", "INHERITED\nA:1\n", "INHERITED=yes|Z=flag", "env:2: skipped"},
		{"shell syntax", "A=1\nexport B=2\n", "", "env:2: variable 'export B'"},
		{"Latin-1", "A=\xe9\n", "", "not UTF-8"},
		{"long line", "A=" + strings.Repeat("x", 70_000), "", "env:1: the line exceeds the limit of 64KiB"},
	} {
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		d, err := draftOf(t, "--image", "web", "--env", "Z=flag", "--env-file", file)
		got, problem := strings.Join(d.container().Env, "|"), fmt.Sprint(err, d.warnings)
		if got != c.want || !strings.Contains(problem, cmp.Or(c.problem, "<nil> []")) {
			t.Errorf("%s: got %q, %s; want %q, %s", c.name, got, problem, c.want, c.problem)
		}
	}
}
