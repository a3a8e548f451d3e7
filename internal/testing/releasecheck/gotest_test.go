package releasecheck

import (
	"go/build/constraint"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// goTest is a "go test" command of a make target.
type goTest struct {
	packages  []string // relative to the root
	tags      []string
	run, skip string
}

// dryRun returns the commands that make would run for the targets. It fails if one of them does not exist.
func dryRun(t *testing.T, targets []string) string {
	t.Helper()
	needPrograms(t)
	for _, name := range []string{"Makefile", "test/suites.mk"} {
		read(t, root, name) // so that Go's test cache notices a change
	}
	cmd := exec.Command("make", append([]string{"--dry-run", "GO=go", "TESTFLAGS="}, targets...)...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func goTestsOf(t *testing.T, targets []string) []goTest {
	t.Helper()
	var commands []goTest
	for line := range strings.Lines(dryRun(t, targets)) {
		// A test must also run without the race detector.
		if strings.Contains(line, "go test ") && !strings.Contains(line, " -race ") {
			commands = append(commands, parseGoTest(line))
		}
	}
	return commands
}

func parseGoTest(line string) goTest {
	before, arguments, _ := strings.Cut(line, "go test ")
	dir := path.Join(submatches(`cd (\S+) &&`, before)...)
	var g goTest
	for argument := range strings.FieldsSeq(strings.ReplaceAll(arguments, "'", "")) {
		switch flag, value, _ := strings.Cut(argument, "="); {
		case flag == "-tags":
			g.tags = strings.Split(value, ",")
		case flag == "-run":
			g.run = value
		case flag == "-skip":
			g.skip = value
		case strings.HasPrefix(argument, "."):
			g.packages = append(g.packages, path.Join(dir, argument))
		}
	}
	return g
}

// runs reports whether the command runs a test of the file. One that selects only some subtests does not count.
func (g goTest) runs(file testFile, test string) bool {
	if !slices.ContainsFunc(g.packages, file.isIn) {
		return false
	}
	buildLine := regexp.MustCompile(`(?m)^//go:build .*`).FindString(file.text)
	hasTag := func(tag string) bool { return tag == "linux" || slices.Contains(g.tags, tag) }
	if needs, err := constraint.Parse(buildLine); err == nil && !needs.Eval(hasTag) {
		return false
	}
	if g.skip != "" && regexp.MustCompile(g.skip).MatchString(test) {
		return false
	}
	return regexp.MustCompile(g.run).MatchString(test)
}

// testFile is a Go file with tests. Its paths are relative to the root.
type testFile struct{ path, module, text string }

func (f testFile) isIn(packages string) bool {
	if path.Base(packages) != "..." {
		return packages == path.Dir(f.path)
	}
	tree := path.Dir(packages)
	if tree == "." {
		return f.module == "."
	}
	return strings.HasPrefix(f.path, tree+"/")
}

func TestWhichTestsACommandRuns(t *testing.T) {
	t.Parallel()
	file := testFile{path: "test/engines/a_test.go", module: "test/engines", text: "//go:build slow\n"}
	for command, want := range map[string]bool{
		"cd test/engines && go test -tags=slow .":                       true,
		"cd test/engines && go test -tags=slow -run='^Test(A|B)' ./...": true,
		"cd test/engines && go test .":                                  false,
		"cd test/engines && go test -tags=slow ./life":                  false,
		"cd test/engines && go test -tags=slow -run=TestB .":            false,
		"cd test/engines && go test -tags=slow -run=TestA/one .":        false,
		"cd test/engines && go test -tags=slow -skip='^TestA' .":        false,
		"go test -tags=slow ./...":                                      false,
	} {
		if got := parseGoTest(command).runs(file, "TestA"); got != want {
			t.Errorf("%s: runs TestA = %v, want %v", command, got, want)
		}
	}
}
