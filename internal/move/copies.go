package move

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/sys/escape"
)

// This file chooses the commands with which a user copies bind mounts to another node.

// tarOptions keep owners by their numbers, ACLs and extended attributes.
const tarOptions = "--numeric-owner --acls --xattrs"

// copyPlan says how to copy the bind mounts of a manualMove.
type copyPlan struct {
	// checks come before the services stop, and commands after that.
	checks, commands    []string
	warnings, obstacles []string
}

// planCopies asks both nodes about the paths. It copies only to a path that has no files.
func (p *planner) planCopies(ctx context.Context, m manualMove) (plan copyPlan) {
	// With a final slash, a file has no kind, and an empty folder is missing.
	var queries []string
	for _, source := range m.paths() {
		queries = append(queries, source, source+"/")
	}
	inspect := &skep.ManagerMessage{Message: &skep.ManagerMessage_InspectMounts{InspectMounts: &skep.NodeInspectMounts{Paths: queries}}}
	atSource, err := transfer.Ask(ctx, p.s, p.nodes.Ask, m.from, inspect, (*skep.NodeMessage).GetMounts)
	if err != nil {
		return copyPlan{obstacles: []string{err.Error()}}
	}
	// A node refuses this request while a disk with one of the paths is not mounted.
	request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT, Paths: queries}
	if _, err := ask(ctx, p.s, p.nodes, m.from, request); err != nil {
		return copyPlan{obstacles: []string{err.Error()}}
	}
	atDestination, err := ask(ctx, p.s, p.nodes, m.to, request)
	if err != nil {
		return copyPlan{obstacles: []string{err.Error()}}
	}
	var copied []string
	for _, source := range m.paths() {
		kind := atSource.GetPaths()[source]
		isShare := atSource.GetPaths()[source+"/"] == skep.NodePath_OTHER
		isVacant := slices.Contains(atDestination.GetMissingPaths(), source+"/")
		switch {
		case slices.ContainsFunc(copied, func(above string) bool { return claims.Within(source, above) }):
		case kind == skep.NodePath_UNKNOWN:
			plan.obstacles = append(plan.obstacles, fmt.Sprintf("node %s cannot examine %s: check its disk", m.from.Hostname, source))
		case kind == skep.NodePath_MISSING:
			plan.warnings = append(plan.warnings, fmt.Sprintf("%s is not copied, because node %s does not have it", source, m.from.Hostname))
		case isShare && isVacant:
			plan.obstacles = append(plan.obstacles, fmt.Sprintf("%s is on a network share, and is missing or empty on node %s: mount it there",
				source, m.to.Hostname))
		case isShare:
		case isVacant:
			copied = append(copied, source)
			plan.commands = append(plan.commands, m.copyCommand(source, kind))
		case m.awaitsCopy(source):
			plan.obstacles = append(plan.obstacles, m.occupied(source))
		default:
			plan.warnings = append(plan.warnings, fmt.Sprintf("%s is not copied: the tasks will use what node %s has there", source, m.to.Hostname))
		}
	}
	if len(copied) > 0 {
		sourceLogin := m.ssh(m.from) + " true"
		plan.checks = []string{sourceLogin, m.vacancyCheck(copied)}
	}
	return plan
}

// vacancyCheck returns a command that fails if the destination has files at one of the paths. Without it, steps that
// are pasted again would overwrite the moved services' data with the old copy.
func (m manualMove) vacancyCheck(paths []string) string {
	script := "for p in"
	for _, p := range paths {
		script += " " + escape.Argument(p)
	}
	script += `; do if [ -n "$(ls -A "$p" 2>/dev/null)" ]; then echo "$p already has files, so nothing was changed" >&2; exit 1; fi; done`
	return m.ssh(m.to) + " " + escape.SingleQuoted(script)
}

// copyCommand needs pipefail: if the first tar cannot read a file, it still completes the archive, and the second succeeds.
func (m manualMove) copyCommand(source string, kind skep.NodePath_Kind) string {
	dir, members := escape.Argument(source), "."
	if kind != skep.NodePath_LOCAL_FOLDER { // a bind mount of a link to a file shows that file
		dir, members = escape.Argument(path.Dir(source)), "--dereference -- "+escape.Argument(path.Base(source))
	}
	pack := fmt.Sprintf("tar -C %s -cSf - %s %s", dir, tarOptions, members)
	unpack := fmt.Sprintf(`mkdir -p %s && tar -C %[1]s -xpf - %s --xattrs-include="*"`, dir, tarOptions)
	pipeline := fmt.Sprintf("%s %s | %s %s", m.ssh(m.from), escape.Argument(pack), m.ssh(m.to), escape.Argument(unpack))
	return "bash -o pipefail -c " + escape.SingleQuoted(pipeline)
}

// awaitsCopy reports whether a path holds the services' data. One that is released while they are stopped has been copied.
func (m manualMove) awaitsCopy(source string) bool {
	for _, svc := range m.services {
		for _, folder := range foldersOf(svc) {
			if !folder.Readonly && !isStopped(svc) && path.Clean(folder.Source) == source {
				return true
			}
		}
	}
	return slices.ContainsFunc(m.claims, func(c *skep.VolumeClaim) bool { return path.Clean(c.Volume) == source })
}

// occupied returns the obstacle for a path at which the destination has files. They may be another service's data, an
// interrupted copy or a complete one.
func (m manualMove) occupied(source string) string {
	text := fmt.Sprintf("node %s already has files at %s: move them away, and run this command again", m.to.Hostname, source)
	m.claims = slices.DeleteFunc(slices.Clone(m.claims), func(c *skep.VolumeClaim) bool { return !claims.Within(c.Volume, source) })
	if len(m.claims) == 0 {
		return text
	}
	return text + fmt.Sprintf("; if they are a complete copy of the stopped services' data, run '%s' instead", strings.Join(m.releases(), " && "))
}
