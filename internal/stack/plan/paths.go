package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
)

// missingPathWarnings warns of the sources of a service's bind mounts that do not exist. Either the deploy creates them,
// or the service's tasks would fail to start.
func (d *dryDeployment) missingPathWarnings(service string) []string {
	svc, facts := d.written[service], d.FactsOf(service)
	if svc == nil || len(facts.GetPaths()) == 0 {
		return nil
	}
	after := d.sim.Store.Read()
	eligible := lookup.EligibleNodes(after, svc.Spec.Task)
	warnings := d.createdFolderWarnings(service)
	for _, m := range lookup.MountsOf(svc.Spec.Task) {
		if d.isRefusedFor(service, m) {
			continue
		}
		if lookup.MissingOnAll(facts, eligible, m.Source) {
			if d.WaitsForPath(d.sim.Before, d.planned[service], m.Source) {
				continue
			}
			warnings = append(warnings, fmt.Sprintf("%.200s exists on no node that can run it, so no task can start; "+
				"correct the path, or create it and deploy again", m.Source))
			continue
		}
		var lacking []string
		for t := range after.TasksOf(svc.Id) {
			if model.Wanted(t.DesiredState) && lookup.PathKind(facts, t.NodeId, m.Source) == skep.NodePath_MISSING {
				n, _ := after.Nodes.Get(t.NodeId)
				lacking = append(lacking, state.NodeName(n))
			}
		}
		if slices.Sort(lacking); len(lacking) > 0 {
			warnings = append(warnings, fmt.Sprintf("%.200s does not exist on %s, where a task would fail to start; create it there",
				m.Source, strings.Join(slices.Compact(lacking), " and ")))
		}
	}
	return warnings
}

// unlistedFolderWarnings warns of each new writable bind mount of a service whose label state.BackupPathsLabel lists the
// folders to back up, if the folder is neither listed nor excluded. Backups would succeed without saving that folder.
func unlistedFolderWarnings(old, written *api.Service) (warnings []string) {
	labels := written.GetSpec().GetAnnotations().GetLabels()
	if old == nil || !state.BackupPathsChosen(labels) || labels[state.BackupLabel] == state.BackupOff {
		return nil
	}
	for _, m := range lookup.MountsOf(written.Spec.Task) {
		writesThere := func(o *api.Mount) bool { return o.Source == m.Source && !o.Readonly }
		isNew := !m.Readonly && !slices.ContainsFunc(lookup.MountsOf(old.Spec.Task), writesThere)
		isDecided := claims.Listed(written, m.Source) || claims.Excluded(written, m)
		if isNew && !isDecided && claims.KindOf(written, m) == claims.Folder {
			warnings = append(warnings, fmt.Sprintf("backups will not save %.200s, because the label %s does not list it; "+
				"add it there, or to %s", m.Source, state.BackupPathsLabel, state.BackupExcludeLabel))
		}
	}
	return warnings
}
