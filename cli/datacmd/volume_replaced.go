package datacmd

import (
	"cmp"
	"fmt"
	"path/filepath"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// printReplaced says how to return to the data that some restores have replaced, and how to delete it.
func printReplaced(a *command.App, restores []*skep.VolumeRestore) {
	var lines []string
	offered := map[string]bool{} // one undo covers all restores of a stack
	for _, r := range restores {
		if key := cmp.Or(r.Stack, r.Id); len(r.ReplacedCopies) > 0 && !offered[key] {
			offered[key] = true
			lines = append(lines, fmt.Sprintf("To take this back, run 'swarmctl volume restore --undo %.8s'.", r.Id))
		}
	}
	for _, line := range append(lines, ReplacedDataLines(restores)...) {
		fmt.Fprintln(a.Out, escape.Line(line))
	}
}

// ReplacedDataLines says how to delete the data that some restores have replaced, and whether the shell is in it.
func ReplacedDataLines(restores []*skep.VolumeRestore) (lines []string) {
	var discards []string
	for _, r := range restores {
		for _, name := range r.Replaced {
			discards = append(discards, fmt.Sprintf("  swarmctl volume discard %s --node %s", escape.Argument(name), escape.Argument(r.To.Hostname)))
		}
	}
	if len(discards) > 0 {
		lines = append(append(lines, "The replaced data is kept. To delete it, run:"), discards...)
	}
	if live, replaced := liveFolder("."); replaced {
		lines = append(lines, "Your shell is now in the replaced copy of its folder. Run: cd "+escape.Argument(live))
	}
	return lines
}

// liveFolder reports whether dir is in a replaced copy, and returns the folder that has taken its place.
func liveFolder(dir string) (live string, replaced bool) {
	dir, _ = filepath.Abs(dir) // a folder that cannot be found is in no copy
	dir, _ = filepath.EvalSymlinks(dir)
	return state.LivePath(dir), state.LivePath(dir) != dir
}

// RefuseReplacedCopy returns an error if the files of a stack are in a replaced copy, which its services would then mount.
func RefuseReplacedCopy(files []string) error {
	if live, replaced := liveFolder(filepath.Dir(cmp.Or(files...))); replaced {
		return fmt.Errorf("these files are in the old copy of a folder that a restore has replaced; to deploy the current folder, first run: cd %s",
			escape.Argument(live))
	}
	return nil
}
