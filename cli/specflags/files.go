package specflags

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

// Default permissions of secret and config files.
const processFileMode, containerFileMode = 0o400, 0o444

func (f *Flags) files() {
	f.list(listFlag{name: "secret", usage: "a `SECRET` to expose as a file (see above)", key: "NAME", lateRemove: "rm-secret", open: openSecrets})
	f.list(listFlag{name: "config", usage: "a `CONFIG` to expose as a file (see above)", key: "NAME", lateRemove: "rm-config", open: openConfigs})
}

// fileRef is a secret or config that a task reads as a file.
type fileRef struct {
	id, name, target string
	uid, gid         string // containers only; empty means root
	mode             uint32 // 0 means the default
}

// parseFileRef parses NAME[:FILE] or source=NAME[,target=FILE], with optional mode=, uid= and gid=.
func parseFileRef(v string) (fileRef, error) {
	var r fileRef
	fields, err := splitFields(v)
	if err != nil {
		return r, err
	}
	var mode string
	options := map[string]*string{"mode": &mode, "uid": &r.uid, "gid": &r.gid}
	if name, target, _ := strings.Cut(fields[0], ":"); strings.Contains(name, "=") {
		options["source"], options["src"], options["target"] = &r.name, &r.name, &r.target
	} else {
		r.name, r.target, fields = name, target, fields[1:]
	}
	fields = slices.DeleteFunc(fields, func(field string) bool { return field == "uid=" || field == "gid=" }) // the default owner
	if err := parseOptions(fields, options); err != nil {
		return r, err
	}
	if r.name == "" {
		return r, fmt.Errorf("%q has no source", v)
	}
	if mode != "" {
		bits, err := strconv.ParseUint(strings.TrimPrefix(mode, "0o"), 8, 9)
		if err != nil || bits == 0 {
			return r, fmt.Errorf("invalid mode %q: use octal permissions from 0001 to 0777, such as 0440", mode)
		}
		r.mode = uint32(bits)
	}
	return r, nil
}

// fileResolver returns a parser that also looks up the secret or config.
func fileResolver[T output.Object](ctx context.Context, d *Draft, f command.Finder[T]) func(string) (fileRef, error) {
	return func(v string) (fileRef, error) {
		r, err := parseFileRef(v)
		if err != nil {
			return r, err
		}
		if d.process != nil && r.uid+r.gid != "" {
			return r, fmt.Errorf("%s %s has an owner: the files of a process belong to its user; omit uid and gid, and use --user", f.Kind, r.name)
		}
		found, err := f.Find(ctx, r.name)
		r.id, r.name, r.target = found.GetId(), f.Name(found), cmp.Or(r.target, f.Name(found))
		return r, err
	}
}

// fileEditor edits references of type T, given conversions from and to fileRef.
func fileEditor[T any](items *[]T, resolve func(string) (fileRef, error), encode func(fileRef) T, decode func(T) fileRef) listEditor {
	return sliceEditor[T]{
		items: items,
		parse: single(func(v string) (T, error) {
			r, err := resolve(v)
			return encode(r), err
		}),
		key: func(item T) string {
			r := decode(item)
			return strings.TrimSuffix(r.name+":"+r.target, ":"+r.name)
		},
		matches: func(item T, v string) bool { return decode(item).name == v || decode(item).id == v },
	}
}

func processFileEditor(items *[]*skep.FileReference, resolve func(string) (fileRef, error)) listEditor {
	return fileEditor(items, resolve, func(r fileRef) *skep.FileReference {
		return &skep.FileReference{Id: r.id, Name: r.name, Target: r.target, Mode: cmp.Or(r.mode, processFileMode)}
	}, func(r *skep.FileReference) fileRef { return fileRef{id: r.Id, name: r.Name, target: r.Target} })
}

func containerFile(r fileRef) *api.FileTarget {
	return &api.FileTarget{Name: r.target, Uid: cmp.Or(r.uid, "0"), Gid: cmp.Or(r.gid, "0"), Mode: cmp.Or(r.mode, containerFileMode)}
}

func openSecrets(ctx context.Context, d *Draft) (listEditor, error) {
	resolve := fileResolver(ctx, d, command.SecretFinder(d.control))
	switch {
	case d.process != nil:
		return processFileEditor(&d.process.Secrets, resolve), nil
	case d.container() == nil:
		return nil, errNoRuntime
	}
	return fileEditor(&d.container().Secrets, resolve, func(r fileRef) *api.SecretReference {
		return &api.SecretReference{SecretId: r.id, SecretName: r.name, Target: &api.SecretReference_File{File: containerFile(r)}}
	}, func(r *api.SecretReference) fileRef {
		return fileRef{id: r.SecretId, name: r.SecretName, target: r.GetFile().GetName()}
	}), nil
}

func openConfigs(ctx context.Context, d *Draft) (listEditor, error) {
	resolve := fileResolver(ctx, d, command.ConfigFinder(d.control))
	switch {
	case d.process != nil:
		return processFileEditor(&d.process.Configs, resolve), nil
	case d.container() == nil:
		return nil, errNoRuntime
	}
	return fileEditor(&d.container().Configs, resolve, func(r fileRef) *api.ConfigReference {
		return &api.ConfigReference{ConfigId: r.id, ConfigName: r.name, Target: &api.ConfigReference_File{File: containerFile(r)}}
	}, func(r *api.ConfigReference) fileRef {
		return fileRef{id: r.ConfigId, name: r.ConfigName, target: r.GetFile().GetName()}
	}), nil
}
