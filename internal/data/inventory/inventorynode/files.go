package inventorynode

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"skep/api/skep"
	"skep/internal/data/inventory/volumerecord"
)

// ExamineFiles describes those of the requested files that it can examine.
func ExamineFiles(volumes []volumerecord.Volume, requested []*skep.VolumeFile) (files []*skep.VolumeFile) {
	for _, f := range requested {
		found := &skep.VolumeFile{Volume: f.Volume, Path: f.Path}
		var err error
		if i := slices.IndexFunc(volumes, func(v volumerecord.Volume) bool { return v.Reported.Name == f.Volume }); i >= 0 {
			if volumes[i].Reported.Defined {
				continue
			}
			found.HasContent, err = hasContent(volumes[i].Mountpoint, f.Path)
		}
		if err == nil {
			files = append(files, found)
		}
	}
	return files
}

// hasContent reports whether a path inside dir is anything but missing, an empty file or an empty folder.
func hasContent(dir, name string) (bool, error) {
	root, err := os.OpenRoot(dir) // a container can put links into its volume
	if err != nil {
		return false, err
	}
	defer func() { _ = root.Close() }()
	info, err := root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case !info.IsDir():
		return info.Size() > 0, nil
	}
	folder, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return false, err
	}
	defer folder.Close()
	if _, err = folder.Readdirnames(1); errors.Is(err, io.EOF) {
		return false, nil
	}
	return err == nil, err
}
