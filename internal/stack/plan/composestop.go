package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/sys/escape"
	"skep/store"
)

// This file reports the problems that "docker compose down" resolves. A user plans the migration while Compose still runs
// the project, so these problems are expected, and must not hide the rest of the plan.

// composeObstacle is a Compose project that is in the way on a node.
type composeObstacle struct {
	project, node string
	// bridge is the network that is in the way. It is "" if a container is.
	bridge string
	// stopped is set if that container does not run.
	stopped bool
}

// composeNote is a note with an obstacle, and the service that it refuses.
type composeNote struct {
	service string
	volumeNote
}

// composeProblems returns the first note of each service as a problem.
func composeProblems(notes []composeNote) (problems []*skep.StackProblem) {
	for _, n := range notes {
		if !slices.ContainsFunc(problems, func(p *skep.StackProblem) bool { return p.Name == n.service }) {
			problems = append(problems, &skep.StackProblem{Kind: store.KindService.String(), Name: n.service, Message: n.text, UntilComposeStops: true})
		}
	}
	return problems
}

// composeMustStop returns the text of skep.StackPlan.ComposeMustStop, with one clause for each project and node. A clause
// mentions leftover bridge networks only if no running or stopped container of the project is in the way on that node.
func composeMustStop(notes []composeNote) string {
	var clauses []string
	for _, n := range notes {
		o := n.obstacle
		down := "run 'docker compose -p " + o.project + " down' there before the deploy, without --volumes"
		has := func(want composeObstacle) bool {
			return slices.ContainsFunc(notes, func(other composeNote) bool { return other.obstacle == want })
		}
		if has(composeObstacle{project: o.project, node: o.node}) {
			clauses = append(clauses, fmt.Sprintf("Compose still runs the project %s on %s: %s", o.project, o.node, down))
			continue
		}
		if has(composeObstacle{project: o.project, node: o.node, stopped: true}) {
			clauses = append(clauses, fmt.Sprintf("Compose still has stopped containers of the project %s on %s: %s", o.project, o.node, down))
			continue
		}
		var bridges []string
		for _, other := range notes {
			if other.obstacle.node == o.node && other.obstacle.bridge != "" {
				bridges = append(bridges, escape.Argument(other.obstacle.bridge))
			}
		}
		slices.Sort(bridges)
		clauses = append(clauses, fmt.Sprintf("Compose still has the project %s on %s: %s, or 'docker network rm %s' if Compose has not created that",
			o.project, o.node, down, strings.Join(slices.Compact(bridges), " ")))
	}
	slices.Sort(clauses)
	return strings.Join(slices.Compact(clauses), "; ")
}

// HasFaults reports whether a plan has a problem that remains once Compose has stopped.
func HasFaults(p *skep.StackPlan) bool {
	return slices.ContainsFunc(p.GetProblems(), func(problem *skep.StackProblem) bool { return !problem.UntilComposeStops })
}

// hasComposeWriter reports whether a running container of a Compose project has a folder or an anonymous volume on a node.
func hasComposeWriter(report *skep.VolumeReport, project string) bool {
	return slices.ContainsFunc(slices.Concat(report.GetComposeFolders(), report.GetSmallComposeVolumes()), func(f *skep.ComposeFolder) bool {
		return f.Project == project && f.Writer != ""
	})
}
