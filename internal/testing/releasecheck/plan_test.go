package releasecheck

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// submatches returns the words in the first group of every match of a pattern for one line.
func submatches(pattern, text string) []string {
	var words []string
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1) {
		words = append(words, strings.Fields(match[1])...)
	}
	return words
}

func planned(t *testing.T, plans ...string) []string {
	t.Helper()
	var targets []string
	for _, plan := range plans {
		targets = append(targets, submatches(`^(?:normal|idle) (.*)`, read(t, root, ".ci", plan+"-plan"))...)
	}
	return targets
}

func ciTargets(t *testing.T) []string {
	t.Helper()
	return submatches(`^(?:start_lane idle )?run ([a-z -]+)`, read(t, root, ".ci/run"))
}

// filesEndingIn returns paths relative to the root, outside hidden directories.
func filesEndingIn(t *testing.T, suffix string) []string {
	t.Helper()
	var names []string
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() && strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		if strings.HasSuffix(name, suffix) {
			names = append(names, name)
		}
		return nil
	})
	if err != nil || len(names) == 0 {
		t.Fatalf("found %d files that end in %s: %v", len(names), suffix, err)
	}
	return names
}

func testFiles(t *testing.T) []testFile {
	t.Helper()
	modules := filesEndingIn(t, "go.mod")
	var files []testFile
	for _, name := range filesEndingIn(t, "_test.go") {
		module := path.Dir(name)
		for !slices.Contains(modules, path.Join(module, "go.mod")) {
			module = path.Dir(module)
		}
		files = append(files, testFile{path: name, module: module, text: read(t, root, name)})
	}
	return files
}

// requireOneScript fails unless exactly one engine script in the folders that match the pattern dir has that name.
func requireOneScript(t *testing.T, dir, name string) {
	t.Helper()
	pattern := path.Join("test/engines/testdata", dir, name+".txtar")
	if found, err := fs.Glob(os.DirFS(root), pattern); err != nil || len(found) != 1 {
		t.Errorf("%s matches %v, want one script (error: %v)", pattern, found, err)
	}
}

func TestPlansHaveEverySuite(t *testing.T) {
	t.Parallel()
	leftOut := map[string]string{
		"build":             "it is no test",
		"latest-release":    "it is no test",
		"test-engines":      "its parts are planned",
		"test-engines-main": "it is a selection from planned targets",
		"test-assumptions":  "it is a selection from planned targets",
		"sim":               "sim-fixed and sim-new choose its seeds",
	}
	release, all := planned(t, "release"), planned(t, "release", "soak")
	for _, target := range submatches(`^([a-z-]+):.* ## `, read(t, root, "test/suites.mk")) {
		if leftOut[target] == "" && !slices.Contains(all, target) {
			t.Errorf("add %s to .ci/release-plan or .ci/soak-plan", target)
		}
	}
	for _, target := range ciTargets(t) {
		if leftOut[target] == "" && !slices.Contains(release, target) {
			t.Errorf("add %s, which .ci/run has, to .ci/release-plan", target)
		}
	}
	for i, target := range release {
		if slices.Contains(release[:i], target) {
			t.Errorf(".ci/release-plan repeats %s", target)
		}
	}
}

func TestEveryGoTestBelongsToACommand(t *testing.T) {
	t.Parallel()
	commands := goTestsOf(t, planned(t, "release", "soak"))
	benchmarks := submatches(`-run=(Test\w+)`, read(t, root, "test/benchmarks.mk"))
	for _, file := range testFiles(t) {
		for _, test := range submatches(`^func ((?:Test|Fuzz)\w*)\(\w+ \*testing\.[TF]\)`, file.text) {
			runs := slices.ContainsFunc(commands, func(g goTest) bool { return g.runs(file, test) })
			if !runs && !slices.Contains(benchmarks, test) {
				t.Errorf("%s: no target of .ci/release-plan or .ci/soak-plan runs %s", file.path, test)
			}
		}
	}
}

func TestSkipsNameTheirTarget(t *testing.T) {
	t.Parallel()
	targets := append(planned(t, "release", "soak"), submatches(`^(bench[a-z-]*):`, read(t, root, "test/benchmarks.mk"))...)
	skip := regexp.MustCompile(`\b(?:t|tb|f|T\(\))\.Skip(?:f|Now)?\((?:"make (\S+) runs it)?.*`)
	const rapidAction = `("nothing to install")` // this skips one random step, not a test
	for _, file := range testFiles(t) {
		for _, match := range skip.FindAllStringSubmatch(file.text, -1) {
			if !slices.Contains(targets, match[1]) && !strings.HasSuffix(match[0], rapidAction) {
				t.Errorf(`%s: %s: use testhost.Lacks, or begin with "make TARGET runs it" and plan that target`, file.path, match[0])
			}
		}
	}
}

// A test names a script by its path, by a pattern, or by its base name in a file that is named after its directory.
func TestEveryScriptBelongsToATest(t *testing.T) {
	t.Parallel()
	files := testFiles(t)
	for _, script := range filesEndingIn(t, ".txtar") {
		pkg, inside, _ := strings.Cut(script, "/testdata/")
		dir, base := path.Split("testdata/" + inside)
		namesScript := func(file testFile) bool {
			if path.Dir(file.path) != pkg {
				return false
			}
			byPath := strings.Contains(file.text, dir+base) || strings.Contains(file.text, dir+"*.txtar")
			byFeature := strings.Contains(file.text, path.Dir(path.Clean(dir))+"/*/*.txtar")
			byName := strings.Contains(file.text, strconv.Quote(strings.TrimSuffix(base, ".txtar")))
			return byPath || byFeature || byName && strings.HasPrefix(path.Base(file.path), path.Base(dir))
		}
		if !slices.ContainsFunc(files, namesScript) {
			t.Errorf("no test of %s runs %s", pkg, script)
		}
		if len(submatches(`^(?:\[\S+\] )*(skip\b|\[!?exec:)`, read(t, root, script))) > 0 {
			t.Errorf("%s skips steps: let it fail without its tool, and add the tool to .ci/install", script)
		}
	}
}

// A script's subtest is named without its folder, so -run could not tell two scripts with one name apart.
func TestPairedScriptsHaveUniqueNames(t *testing.T) {
	t.Parallel()
	for _, script := range filesEndingIn(t, ".txtar") {
		if strings.HasPrefix(script, "test/engines/testdata/paired/") {
			requireOneScript(t, "paired/*", strings.TrimSuffix(path.Base(script), ".txtar"))
		}
	}
}

func TestFeatureSelectsItsTests(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"test-engines", "test-engines-paired"} {
		commands := dryRun(t, []string{target, "FEATURE=backup", "SKEP_CACHE=" + t.TempDir()})
		patterns := submatches(`-run='\^TestPaired\$/(\^\(.*\)\$)`, commands)
		if len(patterns) != 1 {
			t.Fatalf("%s selects no scripts:\n%s", target, commands)
		}
		selection := regexp.MustCompile(patterns[0])
		for _, script := range filesEndingIn(t, ".txtar") {
			inside, isPaired := strings.CutPrefix(script, "test/engines/testdata/paired/")
			feature, name := path.Split(strings.TrimSuffix(inside, ".txtar"))
			if isPaired && selection.MatchString(name) != (feature == "backup/") {
				t.Errorf("%s: the selection %s is wrong about %s", target, selection, inside)
			}
		}
		if got, want := strings.Contains(commands, "|^TestBackups$"), target == "test-engines"; got != want {
			t.Errorf("%s: runs TestBackups %v, want %v", target, got, want)
		}
	}
}

func TestEveryHostStepBelongsToAChain(t *testing.T) {
	t.Parallel()
	runner := read(t, root, "test/hosts/run")
	chained := submatches(`^  \[\w+\]='([^']*)'`, runner)
	for _, file := range append(submatches(`^source (\S+)`, runner), "test/hosts/run") {
		for _, step := range submatches(`^step_(\w+)\(\)`, read(t, root, file)) {
			if !slices.Contains(chained, step) {
				t.Errorf("%s: add the step %s to a chain in test/hosts/run", file, step)
			}
		}
	}
}

// "go test" passes if a pattern matches nothing, so a renamed test would silently leave its target.
func TestSelectionsNameExistingTests(t *testing.T) {
	t.Parallel()
	var sources strings.Builder
	for _, file := range testFiles(t) {
		sources.WriteString(file.text)
	}
	suites := read(t, root, "test/suites.mk") + read(t, root, "test/benchmarks.mk")
	for _, match := range regexp.MustCompile(`\b(Test[A-Z]\w+)(\$)?`).FindAllStringSubmatch(suites, -1) {
		if !strings.Contains(sources.String(), "\nfunc "+match[1]+strings.Replace(match[2], "$", "(", 1)) {
			t.Errorf("a make target selects %s, which does not exist", match[1])
		}
	}
	dirs := map[string]string{"TestScripts": "script", "TestPaired": "paired/*", "TestBackups": "backup", "TestUpgrade": "upgrade"}
	for _, match := range regexp.MustCompile(`(Test\w+)\$\$[^|]*/\^\(?([\w|-]+)`).FindAllStringSubmatch(suites, -1) {
		for name := range strings.SplitSeq(match[2], "|") {
			requireOneScript(t, dirs[match[1]], name)
		}
	}
}

func TestChecksBuildOnlyTheReleasesThatTheyUpgradeFrom(t *testing.T) {
	t.Parallel()
	releases := submatches(`^RELEASES := (.*)`, read(t, root, "test/suites.mk"))
	built := func(targets []string) []string {
		commands := dryRun(t, append(targets, "SKEP_CACHE="+t.TempDir()))
		return slices.Sorted(slices.Values(submatches(`tools/build-release (\w+)`, commands)))
	}
	const upgradedTogether = "ee4afd1c" // 0.12.0, for TestManagersUpgradeTogether
	want := slices.Sorted(slices.Values([]string{releases[0], upgradedTogether, releases[len(releases)-1]}))
	if got := built(append(planned(t, "release"), ciTargets(t)...)); !slices.Equal(got, want) {
		t.Errorf("the release check and CI build %v, want %v", got, want)
	}
}

func TestLatestReleaseIsInEveryUpgradeTest(t *testing.T) {
	t.Parallel()
	releases := submatches(`^RELEASES := (.*)`, read(t, root, "test/suites.mk"))
	latest := releases[len(releases)-1]
	for _, file := range []string{"internal/testing/upgrade/cluster_test.go", "test/engines/upgrade_test.go", "test/hosts/upkeep"} {
		if !strings.Contains(read(t, root, file), latest) {
			t.Errorf("add the release %s to %s", latest, file)
		}
	}
}
