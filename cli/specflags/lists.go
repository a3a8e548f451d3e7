package specflags

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/pflag"

	"skep/api"
	"skep/cli/command"
)

// listFlag is a repeatable flag for one list of a service spec. --NAME replaces the list.
// Service update also has --NAME-add and --NAME-rm, which edit it.
type listFlag struct {
	name, short string
	usage       string // a noun phrase for one entry
	open        listOpener
	// key is the placeholder of --NAME-rm. If it is empty, the flag has no -add and -rm forms,
	// and instead names the flag to use for editing the list.
	key, instead string
	// merge makes --NAME add to the list instead of replacing it.
	merge bool
	// expand, if set, rewrites the values of --NAME-add.
	expand func(string) (string, error)
	// lateRemove, if set, names a flag that removes entries after the additions, not before them.
	lateRemove string

	values, added, removed, removedLate []string
}

// listOpener returns an editor for a list of the draft.
type listOpener func(context.Context, *Draft) (listEditor, error)

// onSpec opens a list that every service has.
func onSpec(open func(*Draft) listEditor) listOpener {
	return func(_ context.Context, d *Draft) (listEditor, error) { return open(d), nil }
}

// inContainer opens a list that only containers have.
func inContainer(open func(*api.ContainerSpec) listEditor) listOpener {
	return func(_ context.Context, d *Draft) (listEditor, error) {
		if d.container() == nil {
			return nil, errContainerOnly
		}
		return open(d.container()), nil
	}
}

func (f *Flags) list(l listFlag) {
	f.set.StringArrayVarP(&l.values, l.name, l.short, nil, "Set "+l.usage)
	f.lists = append(f.lists, &l)
}

func (l *listFlag) registerUpdate(set *pflag.FlagSet) {
	if !l.merge {
		set.Lookup(l.name).Usage += "; replaces the list"
	}
	if l.key == "" {
		return
	}
	set.StringArrayVar(&l.added, l.name+"-add", nil, "Add or update "+l.usage)
	usage := "Remove an entry of --" + l.name + " by `" + l.key + "`"
	if l.lateRemove != l.name+"-rm" {
		set.StringArrayVar(&l.removed, l.name+"-rm", nil, usage)
	}
	if l.lateRemove != "" {
		set.StringArrayVar(&l.removedLate, l.lateRemove, nil, usage+", even one that this command adds")
	}
}

// applyLists applies the list flags in phases, because several flags can share a list. Removals
// precede additions, so that one command can swap an entry.
func (f *Flags) applyLists(ctx context.Context, d *Draft) error {
	before := d.clone()
	var failed error
	run := func(flag string, step func() error) {
		if failed == nil && f.set.Changed(flag) {
			if err := step(); err != nil {
				failed = fmt.Errorf("--%s: %w", flag, err)
			}
		}
	}
	for _, l := range f.lists {
		run(l.name, func() error { return l.reset(ctx, d) })
	}
	for _, l := range f.lists {
		run(l.name, func() error { return l.add(ctx, d, l.values, false) })
	}
	for _, l := range f.lists {
		run(l.name+"-rm", func() error { return l.remove(ctx, d, l.name+"-rm", l.removed) })
	}
	for _, l := range f.lists {
		run(l.name+"-add", func() error { return l.update(ctx, d) })
		run(l.lateRemove, func() error { return l.remove(ctx, d, l.lateRemove, l.removedLate) })
	}
	for _, l := range f.lists {
		run(l.name, func() error { return l.warnDropped(ctx, before, d) })
	}
	return failed
}

func (l *listFlag) reset(ctx context.Context, d *Draft) error {
	e, err := l.open(ctx, d)
	if err != nil || l.merge {
		return err
	}
	return e.reset(l.values)
}

func (l *listFlag) add(ctx context.Context, d *Draft, values []string, overwrite bool) error {
	e, err := l.open(ctx, d)
	if err != nil {
		return err
	}
	return e.add(values, overwrite)
}

// update applies --NAME-add.
func (l *listFlag) update(ctx context.Context, d *Draft) (err error) {
	values := l.added
	if l.expand != nil {
		if values, err = command.ParseAll(values, l.expand); err != nil {
			return err
		}
	}
	return l.add(ctx, d, values, true)
}

// remove edits a copy: opening a list allocates its parent message, which would restart the
// tasks even if nothing was removed.
func (l *listFlag) remove(ctx context.Context, d *Draft, flag string, values []string) error {
	edited := d.clone()
	e, err := l.open(ctx, edited)
	if err != nil {
		return err
	}
	for _, v := range values {
		if e.remove(v) {
			d.Spec, d.process = edited.Spec, edited.process
		} else {
			d.warnf("--%s %s matches nothing", flag, v)
		}
	}
	return nil
}

func (l *listFlag) warnDropped(ctx context.Context, before, after *Draft) error {
	if l.merge {
		return nil
	}
	was, err := l.open(ctx, before)
	if err != nil {
		return err
	}
	is, err := l.open(ctx, after)
	if err != nil {
		return err
	}
	after.warnings = append(after.warnings, command.DroppedWarning(l.name, cmp.Or(l.instead, l.name+"-add"), was.keys(), is.keys())...)
	return nil
}
