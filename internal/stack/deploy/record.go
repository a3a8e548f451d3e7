package deploy

import (
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/state"
	"skep/store"
)

// CredentialsPath is the field of a plan that stands for the credentials of --with-registry-auth.
const CredentialsPath = "registry credentials"

// maxUnsetVariables limits a record, which must fit in a raft entry.
const maxUnsetVariables = 1000

// Files is what a run needs of the stack that it deploys.
type Files struct {
	// Options are those that the stack was planned with.
	Options  *skep.StackOptions
	Services []*skep.StackService
	// StackOrder has the depends_on of the whole stack, because a selection or an undo lacks some services. It may be nil.
	StackOrder depends.Graph
}

// order returns all dependencies that are known.
func (f Files) order() depends.Graph {
	order := depends.Graph{}
	maps.Copy(order, f.StackOrder)
	for _, s := range f.Services {
		name := s.Spec.Annotations.Name
		order[name] = slices.Concat(order[name], s.DependsOn)
	}
	return order
}

// NewRecord returns the record of a deploy that has yet to write anything.
func NewRecord(id string, files Files, options *skep.DeployOptions, plan *skep.StackPlan, now time.Time) *skep.StackDeploy {
	d := &skep.StackDeploy{
		Id: id, Stack: files.Options.Name, Options: options, Rollback: files.Options.Rollback,
		StartedAt: timestamppb.New(now), Deadline: timestamppb.New(now.Add(options.GetTimeout().AsDuration())),
		Phase: skep.StackDeploy_WRITING, Unpruned: map[string]string{},
	}
	planned := map[string]*skep.StackChange{}
	for _, c := range plan.Changes {
		if c.Kind != store.KindService.String() {
			continue
		}
		if c.Action == skep.StackChange_REMOVE {
			d.Unpruned[c.Name] = c.Revision
		} else {
			planned[c.Name] = c
		}
	}
	for _, s := range files.Services {
		name := s.Spec.Annotations.Name
		c := planned[name]
		d.Services = append(d.Services, &skep.DeployedService{
			Name: name, Action: c.GetAction(), Revision: c.GetRevision(), Changed: Changes(c),
			NewSecret: c.GetAction() == skep.StackChange_UPDATE && slices.ContainsFunc(c.Fields, isSecret),
			NeedsRoom: slices.Contains(plan.NeedRoom, name), Rerun: c.GetRerun(),
			Rerouted: slices.ContainsFunc(c.GetFields(), isRoute), WasStopped: slices.ContainsFunc(c.GetFields(), endsStop),
		})
		for _, v := range s.UnsetVariables {
			hash := VariableHash(v.Name)
			if len(d.UnsetVariables) < maxUnsetVariables && !slices.Contains(d.UnsetVariables, hash) {
				d.UnsetVariables = append(d.UnsetVariables, hash)
			}
		}
	}
	return d
}

func isSecret(f *skep.FieldChange) bool { return strings.Contains(f.Path, "secrets") }

// Changes reports whether c alters what the files describe. A retry and a new registry login do not.
func Changes(c *skep.StackChange) bool {
	switch c.GetAction() {
	case skep.StackChange_CREATE, skep.StackChange_REMOVE, skep.StackChange_RESUME:
		return true
	case skep.StackChange_UPDATE:
		return len(c.Fields) != 1 || c.Fields[0].Path != CredentialsPath
	}
	return false
}

// Covers reports whether d is going to make every change to a service that a later plan of the same files has.
// It is not if another client has changed the stack since d began.
func Covers(d *skep.StackDeploy, plan *skep.StackPlan) bool {
	pending := map[string]string{}
	maps.Copy(pending, d.Unpruned)
	for _, s := range d.Services {
		if !s.Written {
			pending[s.Name] = s.Revision
		}
	}
	for _, c := range plan.Changes {
		if c.Kind != store.KindService.String() || !Changes(c) {
			continue
		}
		if revision, isPending := pending[c.Name]; !isPending || revision != c.Revision {
			return false
		}
	}
	return true
}

// Inherit makes the services that superseded deploys have written part of the new deploy d.
func Inherit(d *skep.StackDeploy, names []string) {
	d.Inherited = slices.Clone(names)
	for _, name := range names {
		if s := ServiceOf(d, name); s != nil {
			s.Changed = true
			s.Rerouted = true
		}
	}
}

// Touched returns the services that d has changed or removed, is going to, or has inherited.
func Touched(d *skep.StackDeploy) map[string]bool {
	names := map[string]bool{}
	for _, s := range d.Services {
		if s.Changed {
			names[s.Name] = true
		}
	}
	for _, c := range d.Changes {
		if c.Action == skep.StackChange_REMOVE {
			names[c.Name] = true
		}
	}
	for name := range d.Unpruned {
		names[name] = true
	}
	for _, name := range d.Inherited {
		names[name] = true
	}
	return names
}

// Unwritten returns the services that d has to write and has not written.
func Unwritten(d *skep.StackDeploy) []string {
	var names []string
	for _, s := range d.Services {
		if !s.Written && !s.Spared && s.Action != skep.StackChange_NONE {
			names = append(names, s.Name)
		}
	}
	return names
}

// RevisionOutcome returns what the history says about a deploy that has its outcome. The services of one that
// has written everything may still converge after its timeout, but nothing would check its sites then.
func RevisionOutcome(d *skep.StackDeploy) skep.StackRevision_Outcome {
	left := len(Unwritten(d)) + len(d.Unpruned) + len(d.Sites)
	mayConverge := left == 0 && !d.Options.GetAtomic() && !d.Options.GetUp()
	switch {
	case d.Outcome == skep.StackDeploy_SUCCEEDED:
		return skep.StackRevision_SUCCEEDED
	case d.Outcome == skep.StackDeploy_TIMED_OUT && mayConverge:
		return skep.StackRevision_UNFINISHED
	}
	return skep.StackRevision_FAILED
}

// Decided reports whether the outcome of d is final.
func Decided(d *skep.StackDeploy) bool {
	return d.Phase == skep.StackDeploy_UNDOING || d.Phase == skep.StackDeploy_ENDED
}

// ServiceOf returns the part of a deploy that concerns the named service, or nil.
func ServiceOf(d *skep.StackDeploy, name string) *skep.DeployedService {
	for _, s := range d.Services {
		if s.Name == name {
			return s
		}
	}
	return nil
}

func endsStop(f *skep.FieldChange) bool {
	return f.Path == "deploy.labels."+state.StackStoppedLabel && f.New == nil
}
