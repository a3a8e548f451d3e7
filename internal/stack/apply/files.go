package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/stack/specdiff"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// file makes sure that a version with the requested content exists.
func (d *Deployment) file(ctx context.Context, want lookup.File, versions []lookup.File) error {
	if want.Key().Name != want.Name() {
		return model.Errorf(model.Invalid, "the label %s is reserved; remove it", state.VersionOfLabel)
	}
	// Comparing the content with that of another stack's secret would confirm a guess.
	foreign := slices.ContainsFunc(versions, func(v lookup.File) bool { return !d.owns(v.Annotations) })
	if foreign && rights.From(ctx).Restricted() {
		return model.Errorf(model.Exists, "it already exists outside this stack; choose another name")
	}
	var matching []lookup.File
	for _, v := range versions {
		if v.SameContent(want) {
			matching = append(matching, v)
		}
	}
	if len(matching) == 0 {
		return d.createVersion(ctx, want, versions)
	}
	d.matching[want.Key()] = matching
	newest := matching[len(matching)-1]
	want = want.AsVersion(newest.Name())
	fields := specdiff.Labels(newest.Annotations, want.Annotations)
	if len(fields) == 0 {
		d.Record(want.Kind, want.Key().Name, skep.StackChange_NONE)
		return nil
	}
	var err error
	if want.Kind == store.KindSecret {
		_, err = d.control.UpdateSecret(ctx, &api.UpdateSecretRequest{SecretId: newest.ID, SecretVersion: newest.Meta.GetVersion(), Spec: want.SecretSpec()})
	} else {
		_, err = d.control.UpdateConfig(ctx, &api.UpdateConfigRequest{ConfigId: newest.ID, ConfigVersion: newest.Meta.GetVersion(), Spec: want.ConfigSpec()})
	}
	d.Record(want.Kind, want.Key().Name, skep.StackChange_UPDATE).Fields = fields
	return err
}

func (d *Deployment) createVersion(ctx context.Context, want lookup.File, versions []lookup.File) error {
	if slices.ContainsFunc(versions, func(v lookup.File) bool { return !d.owns(v.Annotations) }) {
		return model.Errorf(model.Exists, "it already exists outside this stack, with other content; declare it as external, or choose another name")
	}
	key := want.Key()
	if len(versions) > 0 {
		want = want.AsVersion(d.freeName(key, versions[len(versions)-1].Number()+1))
	}
	var warnings []string
	if want.Kind == store.KindSecret {
		r, err := d.control.CreateSecret(ctx, &api.CreateSecretRequest{Spec: want.SecretSpec()})
		if err != nil {
			return raced(err)
		}
		want, warnings = want.Stored(r.Secret), model.SecretWarnings(want.SecretSpec())
	} else {
		r, err := d.control.CreateConfig(ctx, &api.CreateConfigRequest{Spec: want.ConfigSpec()})
		if err != nil {
			return raced(err)
		}
		want = want.Stored(r.Config)
	}
	d.matching[key] = []lookup.File{want}
	change := d.Record(key.Kind, key.Name, skep.StackChange_CREATE)
	remark.AddWarnings(change, remark.Spec, warnings...)
	if len(versions) > 0 {
		change.Action, change.Version = skep.StackChange_UPDATE, want.Name()
	}
	return nil
}

// freeName returns the name for a version with at least the given number: "NAME.v2".
func (d *Deployment) freeName(key lookup.Key, number int) string {
	const maxName = 64
	for ; ; number++ {
		suffix := ".v" + strconv.Itoa(number)
		name := key.Name[:min(len(key.Name), maxName-len(suffix))] + suffix
		if _, taken := lookup.FileNamed(d.store.Read(), lookup.Key{Kind: key.Kind, Name: name}); !taken && !d.Declares(key.Kind, name) {
			return name
		}
	}
}

// Collect removes the stack's superseded versions, and the files that a project no longer sends, if nothing uses
// them. A revision has its own copy. As in Docker, a secret or config that merely left the stack file stays.
func (d *Deployment) Collect(ctx context.Context) error {
	s := d.store.Read()
	// Another deploy may have yet to use a version, or return to one.
	if slices.ContainsFunc(lookup.DeploysOf(s, d.Options.Name), func(other *skep.StackDeploy) bool {
		return other.Phase == skep.StackDeploy_WRITING && other.Id != d.DeployID
	}) {
		return nil
	}
	var superseded []lookup.File
	for key, versions := range lookup.VersionsIn(s) {
		if d.Options.Rollback && key.Kind == store.KindSecret {
			continue // a rollback declares none, and no revision could bring one back
		}
		for _, v := range versions {
			wasSent := v.Annotations.GetLabels()[compose.SentFileLabel] != ""
			current := slices.ContainsFunc(d.matching[key], func(m lookup.File) bool { return m.ID == v.ID })
			collectable := d.declared[key] || wasSent || v.Name() != key.Name
			if d.owns(v.Annotations) && !current && collectable {
				superseded = append(superseded, v)
			}
		}
	}
	if len(superseded) == 0 {
		return nil
	}
	slices.SortFunc(superseded, func(a, b lookup.File) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name(), b.Name()))
	})
	used := usedFiles(s)
	for _, v := range superseded {
		if used[v.ID] {
			continue
		}
		var err error
		if v.Kind == store.KindSecret {
			_, err = d.control.RemoveSecret(ctx, &api.RemoveSecretRequest{SecretId: v.ID})
		} else {
			_, err = d.control.RemoveConfig(ctx, &api.RemoveConfigRequest{ConfigId: v.ID})
		}
		switch kind := model.KindOf(err); {
		case err == nil:
			d.Record(v.Kind, v.Name(), skep.StackChange_COLLECT)
		case kind == model.NotFound, kind == model.Invalid, kind == model.Precondition: // removed or used since the snapshot, or used by a volume
		default:
			return lookup.ErrorOf(v.Kind, v.Name(), err)
		}
	}
	return nil
}

// usedFiles returns the IDs of the secrets and configs in current specs, previous specs and wanted tasks.
// The tasks of a service that was just pruned are about to stop.
func usedFiles(s *store.Snapshot) map[string]bool {
	specs := map[*api.TaskSpec]bool{}
	for v := range s.Services.All() {
		specs[v.GetSpec().GetTask()], specs[v.GetPreviousSpec().GetTask()] = true, true
	}
	for t := range s.Tasks.All() {
		if _, exists := s.Services.Get(t.ServiceId); lookup.Live(t) && (exists || t.ServiceId == "") {
			specs[t.GetSpec()] = true
		}
	}
	used := map[string]bool{}
	for spec := range specs {
		maps.Insert(used, lookup.FileIDs(spec))
	}
	return used
}
