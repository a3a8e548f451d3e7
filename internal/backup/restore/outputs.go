package restore

import (
	"errors"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
)

// coveredElsewhere returns an error if the backup of an item, which may be nil, is an output that goes with other data
// of its service. Its own snapshots are from before the command, and so are no default.
func (p *planner) coveredElsewhere(i *coverage.Item) error {
	if i == nil || i.Output == nil {
		return nil
	}
	source := i.Output.Command.Source
	saved := slices.DeleteFunc(slices.Clone(p.snapshots), func(s *skep.BackupSnapshot) bool { return s.Name != source.Name || !restic.Good(s) })
	if source == i || len(saved) == 0 || !containsOutput(last(saved)) {
		return nil
	}
	return fmt.Errorf("%s is covered by %s: get that with '%s'",
		coverage.Title(i.Name), coverage.Title(i.Output.Name), p.fetchCommand(source.Name))
}

// fetchCommand returns the command that gets the output that was saved under a name, from the plan's run if it has one.
func (p *planner) fetchCommand(name string) string {
	command := fmt.Sprintf("swarmctl volume restore %s --as %s", escape.Argument(name), p.freeName(name))
	for _, s := range slices.Backward(p.snapshots) {
		if p.run != nil && s.Name == name && containsOutput(s) && !s.Foreign {
			return fmt.Sprintf("%s --snapshot %.*s", command, shortID, s.Id)
		}
	}
	return command
}

// freeName returns the name for a new volume with an output. An earlier restore may have taken the usual one.
func (p *planner) freeName(output string) string {
	x, name := claims.NewIndex(p.s), coverage.OutputVolume(output)
	hasIt := func(m pair.Machine) bool { return x.Volume(m.Engine.GetId(), name) != nil }
	for n := 2; slices.ContainsFunc(claims.Paired(p.s), hasIt); n++ {
		name = fmt.Sprint(coverage.OutputVolume(output), n)
	}
	return name
}

func containsOutput(s *skep.BackupSnapshot) bool {
	return s.GetMethod() == skep.BackupMethod_BACKUP_METHOD_OUTPUT
}

// needsNewVolume returns the error for a request to restore an output in place of an item, which may be nil.
func (p *planner) needsNewVolume(output *skep.BackupSnapshot, i *coverage.Item) error {
	text := fmt.Sprintf("snapshot %.*s holds the output of a command, which cannot replace any files: add --as %s "+
		"to get a volume with that output as a file", shortID, output.Id, p.freeName(output.Name))
	if files := slices.DeleteFunc(p.series(output.Name, output.DataId), containsOutput); len(files) > 0 {
		text += fmt.Sprintf("; the latest snapshot with the files of %s is %s", coverage.Title(output.Name), describeSnapshot(last(files)))
	}
	if i != nil && i.Output != nil && !i.Loadable() {
		text += "; " + coverage.LoadAdvice(i.Output)
	}
	return errors.New(text)
}
