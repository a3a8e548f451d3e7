package stack

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// file makes sure that a version with the requested content exists.
func (d *deployment) file(ctx context.Context, want file, versions []file) error {
	if want.key().name != want.name() {
		return model.Errorf(model.Invalid, "the label %s is reserved; remove it", state.VersionOfLabel)
	}
	// Comparing the content with that of another stack's secret would confirm a guess.
	foreign := slices.ContainsFunc(versions, func(v file) bool { return !d.owns(v.annotations) })
	if foreign && access.From(ctx).Restricted() {
		return model.Errorf(model.Exists, "it already exists outside this stack; choose another name")
	}
	var matching []file
	for _, v := range versions {
		if v.sameContent(want) {
			matching = append(matching, v)
		}
	}
	if len(matching) == 0 {
		return d.createVersion(ctx, want, versions)
	}
	d.matching[want.key()] = matching
	newest := matching[len(matching)-1]
	want = want.asVersion(newest.name())
	fields := diffLabels(newest.annotations, want.annotations)
	if len(fields) == 0 {
		d.record(want.kind, want.key().name, skep.StackChange_NONE)
		return nil
	}
	var err error
	if want.kind == store.KindSecret {
		_, err = d.control.UpdateSecret(ctx, &api.UpdateSecretRequest{SecretId: newest.id, SecretVersion: newest.meta.GetVersion(), Spec: want.secretSpec()})
	} else {
		_, err = d.control.UpdateConfig(ctx, &api.UpdateConfigRequest{ConfigId: newest.id, ConfigVersion: newest.meta.GetVersion(), Spec: want.configSpec()})
	}
	d.record(want.kind, want.key().name, skep.StackChange_UPDATE).Fields = fields
	return err
}

func (d *deployment) createVersion(ctx context.Context, want file, versions []file) error {
	if slices.ContainsFunc(versions, func(v file) bool { return !d.owns(v.annotations) }) {
		return model.Errorf(model.Exists, "it already exists outside this stack, with other content; declare it as external, or choose another name")
	}
	key := want.key()
	if len(versions) > 0 {
		want = want.asVersion(d.freeName(key, versions[len(versions)-1].number()+1))
	}
	var warnings []string
	if want.kind == store.KindSecret {
		r, err := d.control.CreateSecret(ctx, &api.CreateSecretRequest{Spec: want.secretSpec()})
		if err != nil {
			return raced(err)
		}
		want, warnings = want.stored(r.Secret), model.SecretWarnings(want.secretSpec())
	} else {
		r, err := d.control.CreateConfig(ctx, &api.CreateConfigRequest{Spec: want.configSpec()})
		if err != nil {
			return raced(err)
		}
		want = want.stored(r.Config)
	}
	d.matching[key] = []file{want}
	change := d.record(key.kind, key.name, skep.StackChange_CREATE)
	change.Warnings = warnings
	if len(versions) > 0 {
		change.Action, change.Version = skep.StackChange_UPDATE, want.name()
	}
	return nil
}

// freeName returns the name for a version with at least the given number: "NAME.v2".
func (d *deployment) freeName(key objectKey, number int) string {
	const maxName = 64
	for ; ; number++ {
		suffix := ".v" + strconv.Itoa(number)
		name := key.name[:min(len(key.name), maxName-len(suffix))] + suffix
		if _, taken := fileNamed(d.store.Read(), objectKey{key.kind, name}); !taken && !d.declares(key.kind, name) {
			return name
		}
	}
}

// collect removes the stack's superseded versions that nothing uses. As in Docker, a secret or
// config that merely left the stack file stays.
func (d *deployment) collect(ctx context.Context) error {
	s := d.store.Read()
	// Another deploy may have yet to use a version, or return to one.
	if slices.ContainsFunc(deploysOf(s, d.options.Name), func(other *skep.StackDeploy) bool {
		return other.Phase == skep.StackDeploy_WRITING && other.Id != d.deployID
	}) {
		return nil
	}
	var superseded []file
	for key, versions := range versionsIn(s) {
		if d.options.Rollback && key.kind == store.KindSecret {
			continue // a rollback declares none, and no revision could bring one back
		}
		for _, v := range versions {
			current := slices.ContainsFunc(d.matching[key], func(m file) bool { return m.id == v.id })
			if d.owns(v.annotations) && !current && (d.declared[key] || v.name() != key.name) {
				superseded = append(superseded, v)
			}
		}
	}
	if len(superseded) == 0 {
		return nil
	}
	slices.SortFunc(superseded, func(a, b file) int { return cmp.Or(cmp.Compare(a.kind, b.kind), strings.Compare(a.name(), b.name())) })
	used := usedFiles(s)
	for _, v := range superseded {
		if used[v.id] {
			continue
		}
		var err error
		if v.kind == store.KindSecret {
			_, err = d.control.RemoveSecret(ctx, &api.RemoveSecretRequest{SecretId: v.id})
		} else {
			_, err = d.control.RemoveConfig(ctx, &api.RemoveConfigRequest{ConfigId: v.id})
		}
		switch kind := model.KindOf(err); {
		case err == nil:
			d.record(v.kind, v.name(), skep.StackChange_COLLECT)
		case kind == model.NotFound, kind == model.Invalid, kind == model.Precondition: // removed or used since the snapshot, or used by a volume
		default:
			return errorOf(v.kind, v.name(), err)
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
		if _, exists := s.Services.Get(t.ServiceId); live(t) && (exists || t.ServiceId == "") {
			specs[t.GetSpec()] = true
		}
	}
	used := map[string]bool{}
	for spec := range specs {
		maps.Insert(used, fileIDs(spec))
	}
	return used
}
