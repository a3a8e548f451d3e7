package plan

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// This file compares a simulated deployment with the volumes that the nodes report.

// stateFor returns the state from which a simulation of specs starts. It asks the nodes only if a spec has a volume,
// or a folder that it writes to or that belongs to its project.
func (s *Planner) stateFor(ctx context.Context, specs ...*api.ServiceSpec) (*store.Snapshot, error) {
	if s.WithReports == nil || !slices.ContainsFunc(specs, hasData) {
		return s.Store.Read(), nil
	}
	return s.WithReports(ctx)
}

func hasData(spec *api.ServiceSpec) bool {
	hasFolder := state.IsProject(spec) && spec.GetAnnotations().GetLabels()[state.BackupPathsLabel] != ""
	return hasFolder || claims.MayHaveLocalData(spec.GetTask()) || slices.ContainsFunc(lookup.MountsOf(spec.GetTask()), isNamedVolume)
}

func isNamedVolume(m *api.Mount) bool { return m.GetType() == api.Mount_VOLUME && m.GetSource() != "" }

// isExternal reports whether a service of a stack mounts a volume that the stack does not declare as its own.
func isExternal(svc *api.Service, m *api.Mount) bool {
	_, inStack := svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	_, declared := m.GetVolumeOptions().GetLabels()[model.StackLabel]
	options := m.GetVolumeOptions()
	return inStack && isNamedVolume(m) && options != nil && !declared && options.GetDriverConfig() == nil &&
		!strings.Contains(m.GetSource(), "{{")
}

// volumeNote is a finding about a volume. It is a warning unless it refuses the deployment.
type volumeNote struct {
	text    string
	refuses bool
	// obstacle is set if "docker compose down" resolves the finding.
	obstacle composeObstacle
}

// checkVolumes adds a problem for each note that refuses a written service. The problems that "docker compose down"
// resolves go to d.untilComposeStops.
func (d *dryDeployment) checkVolumes() error {
	for _, s := range d.Services {
		name := s.Spec.Annotations.Name
		if d.written[name] == nil {
			continue
		}
		for _, note := range d.notesToEnforce(d.written[name]) {
			if !note.refuses {
				continue
			}
			if note.obstacle != (composeObstacle{}) {
				d.untilComposeStops = append(d.untilComposeStops, composeNote{name, note})
				continue
			}
			refusal := model.Errorf(model.Precondition, "%s", note.text)
			if err := d.problems.add(lookup.ErrorOf(store.KindService, name, refusal)); err != nil {
				return err
			}
		}
	}
	return nil
}

// notesToEnforce returns the notes that may refuse the deployment of svc. A rollback is the way out of an outage, so
// it is refused only if it would start a stopped service as a second writer.
func (d *dryDeployment) notesToEnforce(svc *api.Service) []volumeNote {
	if !d.Options.Rollback {
		return d.sim.volumeNotes(svc)
	}
	for t := range d.sim.Before.TasksOf(svc.GetId()) {
		if model.Wanted(t.GetDesiredState()) {
			return nil
		}
	}
	return d.sim.writerNotes(svc)
}

// volumeNotes returns the findings that apply whether or not the deployment changes svc.
func (s *simulation) volumeNotes(svc *api.Service) []volumeNote {
	notes := s.composeFolderNotes(svc)
	for _, m := range lookup.MountsOf(svc.GetSpec().GetTask()) {
		if isExternal(svc, m) {
			notes = append(notes, s.missingExternal(svc, m.Source)...)
		}
	}
	return slices.Concat(notes, s.writerNotes(svc), s.stoppedWriterNotes(svc), s.duplicateNotes(svc), s.bridgeNotes(svc))
}

// missingExternal returns a note if no node reports an external volume. The note refuses the deploy only for a project,
// and only if every engine that meets the service's constraints has sent a complete report. Otherwise the note is a
// warning.
//
// There is no note if no engine has sent a complete report, or if the volume has a claim and may be on an engine that has
// not reported.
func (s *simulation) missingExternal(svc *api.Service, name string) []volumeNote {
	var silent []string
	heard := false
	for m := range pair.Machines(s.Before.Nodes.Get, s.Before.Nodes.All()) {
		switch n := m.Engine; {
		case s.index().Successor(s.Before, n) != n || !m.Paired() && model.RunsSwarmd(n):
		case s.index().Volume(n.GetId(), name) != nil:
			return nil
		case s.index().Reports(n) && !s.index().Inventory(n.GetId()).GetReport().GetIncomplete():
			heard = true
		case model.MeetsConstraints(n, svc.GetSpec().GetTask().GetPlacement()):
			silent = append(silent, state.NodeName(n))
		}
	}
	claimed := func(c *skep.VolumeClaim) bool { return c.Volume == name && !claims.StateOf(c).Contradicted() }
	switch remedy := "correct its name, or run 'docker volume create " + name + "' on a node"; {
	case !heard || len(silent) > 0 && slices.ContainsFunc(claims.List(s.Before), claimed):
		return nil
	case len(silent) > 0:
		slices.Sort(silent)
		return []volumeNote{{text: fmt.Sprintf("the external volume %s is on no node that reports its volumes; "+
			"if it is on %s, constrain the service to that node", name, strings.Join(silent, " or "))}}
	case state.IsProject(svc.GetSpec()):
		return []volumeNote{{text: fmt.Sprintf("the external volume %s exists on no node; %s", name, remedy), refuses: true}}
	default:
		return []volumeNote{{text: fmt.Sprintf("the external volume %s exists on no node, "+
			"and a task that starts creates it empty; %s", name, remedy)}}
	}
}

// volumeWarnings returns the texts of volumeNotes.
func (s *simulation) volumeWarnings(svc *api.Service) []string {
	var warnings []string
	for _, note := range s.volumeNotes(svc) {
		warnings = append(warnings, note.text)
	}
	return warnings
}

// volumeRemarks returns the volumeNotes of a written service, except for those that the plan's ComposeMustStop covers.
// svc is nil for a removed service.
func (d *dryDeployment) volumeRemarks(svc *api.Service) []remark.Remark {
	if svc == nil {
		return nil
	}
	name := store.NameOf(svc)
	var remarks []remark.Remark
	for _, note := range d.sim.volumeNotes(svc) {
		if slices.Contains(d.untilComposeStops, composeNote{name, note}) {
			continue
		}
		r := remark.Remark{Code: remark.Volume, Text: note.text}
		isItsProblem := func(p *skep.StackProblem) bool { return p.Name == name && p.Message == note.text }
		if slices.ContainsFunc(d.problems.list, isItsProblem) {
			r.Code = remark.Refusal
		}
		remarks = append(remarks, r)
	}
	return remarks
}

// unexpectedVolumeWarnings warns of each volume of the new task t that may not contain the data that the user expects:
//   - The service's volume was discarded, so the task gets an empty volume or a new volume of that name.
//   - A new replica shares the volume of another replica, or starts on another node without that replica's data.
//   - The volume is an outdated copy from another swarm.
//   - Another node has an unclaimed volume of the same name.
func (s *simulation) unexpectedVolumeWarnings(after *store.Snapshot, svc *api.Service, t *api.Task) []string {
	x := s.claims.before
	n, _ := after.Nodes.Get(t.NodeId)
	var warnings []string
	for _, h := range x.DiscardedFor(s.Before, svc, t) {
		outcome := "it starts with an empty one"
		if x.Volume(n.GetId(), h.Claim.Volume) != nil {
			outcome = "it starts with the new volume of that name on " + state.NodeName(n)
		} else if advice := coverage.DeletedAdvice(s.Before, h.Claim); advice != "" {
			outcome += "; " + advice
		}
		warnings = append(warnings, x.Reason(s.Before, h)+": "+outcome)
	}
	for _, m := range claims.Mounts(svc, t) {
		name := m.NameOn(n)
		if sibling := x.Sibling(s.Before, svc, t, m); sibling.Claim != nil {
			first, replica := claims.SlotName(sibling.Claim), slotName(svc, t)
			if sibling.NodeID() == n.GetId() {
				warnings = append(warnings, fmt.Sprintf("the new replica %s shares %s with %s on %s",
					replica, claims.DataName(name), first, state.NodeName(n)))
			} else {
				warnings = append(warnings, fmt.Sprintf("the new replica %s starts on %s without the data of %s: "+
					"each node has its own %s", replica, state.NodeName(n), first, claims.DataName(name)))
			}
			continue
		}
		if x.Volume(n.GetId(), name).GetLeftByOtherSwarm() && !x.Claims(s.Before, svc, t, m) {
			warnings = append(warnings, fmt.Sprintf("%s uses volume %s on %s, which is an outdated copy from another swarm: "+
				"join the node with the later copy first, or remove this one", slotName(svc, t), name, state.NodeName(n)))
		}
		var others []string
		for _, o := range x.Unclaimed(s.Before, m) {
			others = append(others, state.NodeName(o))
		}
		others = slices.DeleteFunc(others, func(o string) bool { return o == state.NodeName(n) })
		if slices.Sort(others); len(others) > 0 && !x.Claims(s.Before, svc, t, m) {
			warnings = append(warnings, fmt.Sprintf("%s uses volume %s on %s, not the one of that name on %s",
				slotName(svc, t), name, state.NodeName(n), strings.Join(others, " or ")))
		}
	}
	return warnings
}
