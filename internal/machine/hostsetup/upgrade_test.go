package hostsetup

import (
	"strings"
	"testing"
)

func TestHostsThatCannotBeUpgraded(t *testing.T) {
	for want, facts := range map[string][]string{
		"does not run its swarmd from the Debian package": nil,
		"would stop its tasks":                            {"installed", "options --stop-tasks"},
		"no package skep_*_arm64.deb":                     {"installed", "arch arm64"},
	} {
		if _, err := PlanUpgrade(survey(t, facts...), Options{PackageDirs: dist(t)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestUpgradeInstallsNoEarlierRelease(t *testing.T) {
	step, err := PlanUpgrade(survey(t, "installed"), Options{PackageDirs: dist(t)})
	if err != nil {
		t.Fatal(err)
	}
	got, err := runScript(t, step.Script, "", map[string]string{
		"dpkg-deb":   `case $1 in --show) echo skep for amd64 ;; --field) echo 0.3.0 ;; esac`,
		"dpkg-query": "echo 0.4.0",
		"dpkg":       `case "$*" in --print*) echo amd64 ;; "--compare-versions 0.3.0 ge 0.4.0") exit 1 ;; esac`,
		"apt-get":    "echo apt-get >>calls",
		"systemctl":  "echo systemctl >>calls",
	})
	if want := "the package is Skep 0.3.0, and this command does not go back from 0.4.0\n"; err == nil || got != want {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}

func TestUpgradeSkipsOnlyAnIdenticalPackage(t *testing.T) {
	step, err := PlanUpgrade(survey(t, "installed"), Options{PackageDirs: dist(t)})
	if err != nil {
		t.Fatal(err)
	}
	const ofNothing = "d41d8cd98f00b204e9800998ecf8427e"
	for name, c := range map[string]struct{ version, status, sum string }{
		"identical":       {"1.0.0", "installed", ofNothing},
		"another version": {"0.9.0", "installed", ofNothing},
		"another build":   {"1.0.0", "installed", strings.Repeat("0", 32)},
		"no checksums":    {"1.0.0", "installed", ""},
		"interrupted":     {"1.0.0", "unpacked", ofNothing},
	} {
		got, err := runScript(t, step.Script, "", map[string]string{
			"dpkg-deb": `case $1 in --show) echo skep for amd64 ;; --field) echo 1.0.0 ;;
--info) printf '` + c.sum + `  %s\n' dev/null usr/share/doc/skep/absent ;; esac`,
			"dpkg-query": `case $3 in *Version*) echo ` + c.version + ` ;; *) echo ` + c.status + ` ;; esac`,
			"dpkg":       "echo amd64", "apt-get": "echo apt-get >>calls", "systemctl": "echo 0",
		})
		if err != nil || strings.Contains(got, "apt-get") == (name == "identical") || !NeedsRestart(got) {
			t.Errorf("%s: got %q and %v", name, got, err)
		}
	}
}

func TestRestartNeedsItsWholeInput(t *testing.T) {
	programs := map[string]string{
		"systemctl": `if test "$1" = show; then echo 7; else echo "$*" >>calls; fi`, "swarmctl": "cat >>calls", "sleep": ":",
	}
	step := RestartSwarmd("SWMKEY-1-hush")
	for input, want := range map[string]string{
		step.Input: "restart swarmd\nSWMKEY-1-hush\n", RestartSwarmd("").Input: "restart swarmd\n", "SWMKEY-1": "", "": "",
	} {
		if got, err := runScript(t, step.Script, input, programs); got != want || (err != nil) != (want == "") {
			t.Errorf("input %q: got %q and %v, want %q", input, got, err, want)
		}
	}
}
