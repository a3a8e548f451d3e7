package hostsetup

import (
	"errors"
	"slices"
	"strings"
)

const mainPID = `pid=$(systemctl show --value -p MainPID swarmd)` + "\n"

// UpgradeSurveyScript prints what [PlanUpgrade] needs to know of a node's host, and changes nothing.
const UpgradeSurveyScript = mainPID + `echo "skep-fact arch $(dpkg --print-architecture)"
case $(readlink "/proc/$pid/exe") in /usr/bin/swarmd*) echo skep-fact installed ;; esac
echo "skep-fact options $(tr '\0' '\n' <"/proc/$pid/cmdline" | grep -Ex -e '--stop-tasks(=true)?' | cut -d= -f1)"
echo skep-fact end`

// PlanUpgrade returns the step that installs the package on the host of a node, or why it cannot be upgraded.
// The step restarts nothing. Pass its output to [NeedsRestart].
func PlanUpgrade(h Host, o Options) (Step, error) {
	switch {
	case !h.installed:
		return Step{}, errors.New("systemd does not run its swarmd from the Debian package: upgrade it by hand")
	case slices.Contains(h.options, "--stop-tasks"):
		return Step{}, errors.New("its swarmd runs with --stop-tasks, so a restart would stop its tasks: upgrade it by hand")
	}
	file, err := findPackage(h.Arch, o)
	return Step{Title: "Install " + file, InputFile: file, Script: receivePackage + refuseDowngrade + installIfChanged + compareBinaries}, err
}

const (
	refuseDowngrade = `new=$(dpkg-deb --field "$dir/skep.deb" Version) old=$(dpkg-query --show --showformat '${Version}' skep)
dpkg --compare-versions "$new" ge "$old" || { echo "the package is Skep $new, and this command does not go back from $old" >&2; exit 1; }
`
	// Two builds may have one version, and an interrupted dpkg leaves the new files unconfigured. Minimal systems
	// install no documentation.
	installIfChanged = `if test "$new" = "$old" && test "$(dpkg-query --show --showformat '${db:Status-Status}' skep)" = installed &&
  dpkg-deb --info "$dir/skep.deb" md5sums | grep -v usr/share/doc/ | (cd / && md5sum --check --status 2>/dev/null); then
echo "This package is installed already." >&2
else
` + installPackage + "\nfi\n"
	// The version would not tell two builds of one commit apart.
	compareBinaries = mainPID + `if cmp -s "/proc/$pid/exe" /usr/bin/swarmd; then echo ` + upToDate + `; fi`
	upToDate        = "skep-fact current"
)

// NeedsRestart reports whether the output of the step from [PlanUpgrade] says that another swarmd runs than is installed.
func NeedsRestart(output string) bool { return !strings.Contains(output, upToDate) }

// restartAndUnlock reads a line with the unlock key, and sets $started to the ID of the new process.
const restartAndUnlock = `trap '' HUP PIPE
unlock() {
  for _ in $(seq 600); do
    said=$(echo "$key" | swarmctl --context default cluster unlock --detach 2>&1) && return
    case $said in *"not locked"*) return 0 ;; *"wrong unlock key"*) break ;; esac
    sleep 0.2
  done
  echo "$said" >&2; exit 1
}
read -r key
systemctl restart swarmd
` + mainPID + `started=$pid
test -z "$key" || unlock
`

// RestartSwarmd returns the step that restarts swarmd, unlocks it unless unlockKey is empty, and fails if it exits soon
// after. It does nothing without its whole input, and finishes if the connection is lost: the swarm may not be able to
// give the key again.
func RestartSwarmd(unlockKey string) Step {
	return Step{Title: "Restart swarmd, and watch it for 20 seconds", Input: unlockKey + "\n", Script: restartAndUnlock + `sleep 20
` + mainPID + `test "$pid" != 0 && test "$pid" = "$started" || { echo "the new swarmd has exited: see 'journalctl -u swarmd' there" >&2; exit 1; }`}
}
