package hostsetup

import (
	"errors"
	"slices"
	"strings"

	"skep/internal/sys/version"
)

// Survives reports whether o restores a swarm on a host that is still a worker. Only the host can read the backup, so
// 'swarmd restore' checks there that it is a worker of that swarm.
func (h Host) Survives(o Options) bool { return o.Recovery != "" && h.member && !h.manager }

// planForSurvivor returns the steps that make a worker the manager. Its swarmd keeps running until the state has been
// fetched, so a refusal leaves a working node. All steps are repeated until the state has its place.
func planForSurvivor(h Host, o Options) ([]Step, error) {
	var steps []Step
	// The lost manager may have had a later release than the worker.
	switch file, err := findPackage(h.Arch, o); {
	case err == nil:
		steps = append(steps, installSkep(file))
	case !errors.Is(err, errNoPackage) || !strings.Contains(h.version, version.Number):
		return nil, err
	}
	if h.engineVersion == "" {
		steps = append(steps, installDocker())
	}
	const copyWorker = `mkdir -m 700 "$state.restoring"
cp -a "$state/state.json" "$state/certificates" "$state.restoring"
`
	return append(steps,
		Step{Title: "Restore the swarm's state", Input: o.Recovery, Script: beginRestore + copyWorker + fetchState(o)},
		replaceWorker(h, o),
		Step{Title: "Start swarmd", Script: restartSwarmd},
		awaitEngine(),
	), nil
}

// replaceWorker keeps the worker's options, except those with which it has joined.
func replaceWorker(h Host, o Options) Step {
	edits := []string{
		`/^` + markPrefix + `/d`,
		`/^SWARM_JOIN_TOKEN=/d`,
		`/^SWARMD_OPTS=/s/ ?--(join-addr|join-token|join-token-file|token|availability)[ =]+[^ \"']+//g`,
	}
	hasAddress := slices.Contains(h.options, "--advertise-addr") || slices.Contains(h.options, "--advertise-remote-api")
	if !hasAddress && len(h.candidates()) > 1 && h.engineAddr.IsValid() { // a manager would choose that of the default route
		edits = append(edits, `s/^SWARMD_OPTS=[\"']?/&--advertise-addr `+h.engineAddr.WithZone("").String()+` /`)
	}
	return Step{Title: "Replace the worker with the restored manager", Script: lockState + `test -e "$state.restoring/raft"
systemctl disable --quiet --now swarmd.socket swarmd
file=` + optionsFile + `
(umask 077; { echo '` + markPrefix + o.mark() + `'; sed -E "` + strings.Join(edits, "; ") + `" "$file"; } >"$file.new")
cmp -s "$file" "$file.new" || cp -p --backup=numbered "$file" "$file.old"
mv "$file.new" "$file"
` + placeState}
}
