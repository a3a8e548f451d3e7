package compose

import (
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"skep/api/skep"
)

// MaxLayoutDirectories is the most directories that the volume of a folder starts with.
const MaxLayoutDirectories = 200

// directoriesOf returns m and the folders in it. It is empty if m is missing.
func (t *translator) directoriesOf(m *relativeMount) (directories []*skep.FolderLayout_Directory, complete bool) {
	err := walk(m.path, t.isOtherMount, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		stat, ok := info.Sys().(*syscall.Stat_t)
		if !ok || len(directories) == MaxLayoutDirectories {
			return fs.ErrInvalid
		}
		relative, _ := filepath.Rel(m.path, path) // both are absolute
		directories = append(directories, &skep.FolderLayout_Directory{
			Path: relative, Mode: uint32(stat.Mode) & 0o3777, Uid: stat.Uid, Gid: stat.Gid, //nolint:unconvert // it has 16 bits on macOS
		})
		return nil
	})
	return directories, err == nil
}

// firstContent describes what the new volume of a folder without files starts with. An engine copies what the image
// has only into an empty volume.
func (t *translator) firstContent(m *relativeMount) string {
	switch directories, _ := t.directoriesOf(m); {
	case len(directories) > 1:
		return "with the empty folders that it has here"
	case !m.Writable() || len(directories) == 1 && WritableByAll(directories[0]):
		return "empty"
	}
	return "with what the image has there"
}

// WritableByAll reports whether every user can write to d.
func WritableByAll(d *skep.FolderLayout_Directory) bool { return d.GetMode()&0o002 != 0 }

// addLayout describes the folder m for the node that creates its volume, unless an engine would create the same.
func (s serviceTranslator) addLayout(m *relativeMount) {
	volume := s.name + "_" + m.volume
	if slices.ContainsFunc(s.extras.folderLayouts, func(l *skep.FolderLayout) bool { return l.Volume == volume }) {
		return
	}
	directories, complete := s.directoriesOf(m)
	if !complete && !s.swarm.HasVolume(volume) {
		s.note("volumes", "the volume %s starts with only the first %d folders of %.200s", volume, len(directories), m.path)
	}
	if len(directories) == 0 || len(directories) == 1 && isDefault(directories[0]) {
		return
	}
	s.extras.folderLayouts = append(s.extras.folderLayouts, &skep.FolderLayout{Volume: volume, Directories: directories})
}

func isDefault(d *skep.FolderLayout_Directory) bool {
	return d.Mode == 0o755 && d.Uid == 0 && d.Gid == 0
}
