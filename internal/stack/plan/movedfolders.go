package plan

import (
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// This file protects a writable folder that was moved away from its path, as by "mv shop shop.old" and a new clone at "shop".

// leftInMovedFolders returns a loss for each writable mount whose folder was moved away, if the folder now at that path
// lacks some of the files. For example, the uploads are still in shop.old/uploads, and a new task would mount the empty
// shop/uploads.
func (d *dryDeployment) leftInMovedFolders(declared *skep.StackService, old, written *api.Service) (losses []loss) {
	moved := slices.Concat(declared.MovedFolders, lookup.MovedUnder(d.sim.Before, old, declared.MountFacts))
	for _, m := range lookup.MountsOf(written.GetSpec().GetTask()) {
		i := slices.IndexFunc(moved, func(f *skep.MovedFolder) bool { return f.Path == m.Source && f.MissingFile != "" })
		if i < 0 || m.Readonly {
			continue
		}
		f := moved[i]
		losses = append(losses, loss{name: declared.Spec.Annotations.Name + ":" + path.Clean(m.Target), text: fmt.Sprintf(
			"it would lose its files in %.200s, because %.200s was moved to %.200s, and what is there now lacks %.200s or its changes; "+
				"move the files back before any restart, while the service is stopped if it may be writing to them",
			m.Target, f.Path, escape.Line(f.Former), escape.Line(path.Join(f.Path, f.MissingFile)))})
	}
	return losses
}

// dueRemounts returns the services of a project that must restart although the prediction keeps their tasks, because a
// mounted folder was moved or deleted. A running task keeps the old folder: it would read outdated files, and its writes
// would disappear at the next restart.
//
// A service is not restarted if any of its writable folders was deleted, even if another folder was moved. Its task may
// have the last copy of the data in an open file. A deleted read-only folder does cause a restart.
func dueRemounts(r *apply.Request, p *Prediction) (names []string) {
	if r.Options.Rollback || HasFaults(p.Plan) {
		return nil
	}
	changes := serviceChanges(p.Plan.Changes)
	for _, declared := range r.Services {
		name := declared.Spec.Annotations.Name
		if !state.IsProject(declared.Spec) || replacesTasks(changes[name]) || !lookup.KeepsRunning(p.Before, name) {
			continue
		}
		old, _ := p.Before.Services.Named(name)
		moved := lookup.MovedUnder(p.Before, old, declared.MountFacts)
		mayHaveLastCopy := len(deletedData(old, moved)) > 0
		if len(moved) > 0 && !mayHaveLastCopy {
			names = append(names, name)
		}
	}
	return names
}

// deletedData returns the paths of the writable folders of svc that were deleted.
func deletedData(svc *api.Service, moved []*skep.MovedFolder) (paths []string) {
	for _, m := range lookup.MountsOf(svc.GetSpec().GetTask()) {
		wasDeleted := slices.ContainsFunc(moved, func(f *skep.MovedFolder) bool { return f.Path == m.Source && f.Former == "" })
		if wasDeleted && !m.Readonly {
			paths = append(paths, m.Source)
		}
	}
	return paths
}

// warnOfDeletedData says which writable folders were deleted under a running task. No deploy can bring their files back.
func warnOfDeletedData(r *apply.Request, p *Prediction) {
	changes := serviceChanges(p.Plan.Changes)
	for _, declared := range r.Services {
		name := declared.Spec.Annotations.Name
		old, _ := p.Before.Services.Named(name)
		for _, folder := range deletedData(old, lookup.MovedUnder(p.Before, old, declared.MountFacts)) {
			if changes[name] == nil {
				continue
			}
			remark.Add(changes[name], remark.Remark{
				Code: remark.Folder,
				Text: fmt.Sprintf("its folder %.200s was deleted while its task ran, so that task has lost the files, and can create none", folder),
				Next: fmt.Sprintf("if it has a backup, run 'swarmctl volume restore %s'; to start with what is there now, run 'swarmctl restart'",
					escape.Argument(folder)),
			})
		}
	}
}

// explainRemounts adds the reason for the restart of the named services to the plan.
func explainRemounts(plan *skep.StackPlan, names []string) {
	for name, c := range serviceChanges(plan.Changes) {
		if slices.Contains(names, name) {
			remark.AddNotes(c, remark.Folder, "it restarts, because its task still has a folder that was moved away or deleted")
		}
	}
}
