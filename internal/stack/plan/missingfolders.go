package plan

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file handles the sources of a project's bind mounts that do not exist. The nodes create such a folder, as Compose
// would, unless package apply has set MissingFolder.Obstacle: a reason why an empty folder may be wrong. For example, if a
// disk is not mounted, a database would start empty in the new folder.

const createTimeout = 10 * time.Second

// refusesFor reports whether a missing folder refuses the deployment. A folder without an obstacle is created instead. A
// folder with an obstacle does not refuse if the deploy starts no task that needs it, or if a dependency may create it.
func (d *dryDeployment) refusesFor(f apply.MissingFolder) bool {
	written := d.written[f.Service]
	if f.Obstacle == "" || written == nil {
		return false
	}
	if replicated := written.Spec.GetReplicated(); replicated != nil && replicated.Replicas == 0 {
		return false
	}
	if state.Scheduled(written.Spec) { // the deploy starts no task, and the disk may be mounted only for a run
		return false
	}
	if serviceChanges(d.Changes)[f.Service].GetAction() == skep.StackChange_NONE { // it must not block the other services
		return false
	}
	return !d.dependencyMayCreate(f)
}

// dependencyMayCreate reports whether a direct or indirect dependency can write to a folder above the missing one.
func (d *dryDeployment) dependencyMayCreate(f apply.MissingFolder) bool {
	parent := path.Dir(path.Clean(f.Mount.Source))
	writesAbove := func(m *api.Mount) bool {
		return m.Type == api.Mount_BIND && !m.Readonly && claims.Within(parent, m.Source)
	}
	reached := []string{f.Service}
	for i := 0; i < len(reached); i++ {
		for _, dependency := range d.planned[reached[i]].GetDependsOn() {
			if slices.Contains(reached, dependency.Service) {
				continue
			}
			if slices.ContainsFunc(lookup.MountsOf(d.planned[dependency.Service].GetSpec().GetTask()), writesAbove) {
				return true
			}
			reached = append(reached, dependency.Service)
		}
	}
	return false
}

// checkMissingFolders adds a problem for each folder that refuses the deployment. The last problem includes the mkdir
// commands for all folders.
func (d *dryDeployment) checkMissingFolders() {
	var last *skep.StackProblem
	for _, f := range d.MissingFolders {
		if !d.refusesFor(f) {
			continue
		}
		last = &skep.StackProblem{Kind: store.KindService.String(), Name: f.Service, Message: fmt.Sprintf(
			"%.200s does not exist on %s, and is not created: %s", f.Mount.Source, placeOf(f), f.Obstacle)}
		if !f.IsOnInactiveNode && compose.MayBeFile(f.Mount.Source, f.Mount.Target) {
			last.Message += "; put the file there, or if it is a folder and its disk is mounted, run '" + mkdirCommand(f.Mount.Source) + "'"
		}
		d.problems.list = append(d.problems.list, last)
	}
	if advice := mkdirAdvice(d.MissingFolders); last != nil && advice != "" {
		last.Message += "; if the paths are right and their disks are mounted, " + advice
	}
}

func placeOf(f apply.MissingFolder) string {
	if f.Node == nil {
		return "any node that can run the service"
	}
	return state.NodeName(f.Node)
}

// mkdirAdvice says how to create all of some folders, or returns "" if none should be created.
func mkdirAdvice(folders []apply.MissingFolder) string {
	byPlace := map[string][]string{}
	for _, f := range folders {
		place := "the node that is to have the data"
		if f.Node != nil {
			place = state.NodeName(f.Node)
		}
		if !f.IsOnInactiveNode && !compose.MayBeFile(f.Mount.Source, f.Mount.Target) {
			byPlace[place] = append(byPlace[place], f.Mount.Source)
		}
	}
	var commands []string
	for place, paths := range byPlace {
		commands = append(commands, fmt.Sprintf("run '%s' as root on %s", mkdirCommand(paths...), place))
	}
	slices.Sort(commands)
	return strings.Join(commands, ", and ")
}

func mkdirCommand(paths ...string) string {
	command := "mkdir -p"
	for _, p := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		command += " " + escape.Argument(p)
	}
	return command
}

// createdFolderWarnings names the folders that the deployment creates for a service.
func (d *dryDeployment) createdFolderWarnings(service string) (warnings []string) {
	for _, f := range d.MissingFolders {
		if f.Service == service && f.Obstacle == "" {
			warnings = append(warnings, fmt.Sprintf("%.200s does not exist on %s, and will be created as an empty folder%s",
				f.Mount.Source, placeOf(f), ownerAdvice(d.planned[service].GetSpec().GetTask().GetContainer().GetUser(), f.Mount.Source)))
		}
	}
	return warnings
}

// ownerAdvice says how to give a new folder to a service's user. It returns "" for root, and for a name, which only the
// image can resolve.
func ownerAdvice(user, folder string) string {
	uid, _, _ := strings.Cut(user, ":")
	isNumeric := strings.Trim(user, "0123456789:") == ""
	if !isNumeric || uid == "" || uid == "0" {
		return ""
	}
	return fmt.Sprintf(" that belongs to root; to let the service write to it, run 'chown %s %s' as root there", user, escape.Argument(folder))
}

// isRefusedFor reports whether a problem already names a mount of a service.
func (d *dryDeployment) isRefusedFor(service string, m *api.Mount) bool {
	return slices.ContainsFunc(d.MissingFolders, func(f apply.MissingFolder) bool {
		return f.Service == service && f.Mount.Source == m.Source && d.refusesFor(f)
	})
}

// CreateMissingFolders has the nodes create the missing folders that have no obstacle. Call it only after every check has
// passed, so that a refused deploy leaves no empty folders. It is idempotent.
func (s *Planner) CreateMissingFolders(ctx context.Context, r *apply.Request) error {
	folders := slices.DeleteFunc(slices.Clone(r.MissingFolders), func(f apply.MissingFolder) bool { return f.Obstacle != "" })
	if len(folders) == 0 || s.Ask == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	for remaining := folders; len(remaining) > 0; {
		n, request := remaining[0].Node, &skep.NodeCreateFolders{}
		var elsewhere []apply.MissingFolder
		for _, f := range remaining {
			if f.Node.GetId() == n.GetId() {
				request.Paths = append(request.Paths, f.Mount.Source)
			} else {
				elsewhere = append(elsewhere, f)
			}
		}
		message := &skep.ManagerMessage{Message: &skep.ManagerMessage_CreateFolders{CreateFolders: request}}
		if _, err := s.Ask(ctx, pair.MachineOf(s.Store.Read().Nodes.Get, n), message); err != nil {
			return model.Errorf(model.Precondition, "nothing was deployed, because node %s has not created the missing folders: %s; "+
				"if their disks are mounted, %s", state.NodeName(n), err.Error(), mkdirAdvice(remaining))
		}
		remaining = elsewhere
	}
	return nil
}
