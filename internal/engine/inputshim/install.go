package inputshim

import (
	"archive/tar"
	"debug/elf"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

// Dir is the shim's directory in a container.
const Dir = "/.skep"

// The files in Dir. The entrypoint is fixed before the node is known, so it suits both kinds of swarmd:
// startFile is a static one, which ignores the arguments, or else the loader of a dynamic one.
const startFile, dynamicFile, commandFile = "start", "swarmd", "command.json"

const ownExecutable = "/proc/self/exe"

// Wrap returns the entrypoint that runs the shim in place of another, which is empty for the image's.
func Wrap(entrypoint []string) []string {
	return append([]string{Dir + "/" + startFile, "--library-path", Dir, Dir + "/" + dynamicFile}, entrypoint...)
}

// Unwrap reverses Wrap.
func Unwrap(wrapped []string) (entrypoint []string, ok bool) {
	prefix := Wrap(nil)
	if len(wrapped) < len(prefix) || !slices.Equal(wrapped[:len(prefix)], prefix) {
		return nil, false
	}
	return wrapped[len(prefix):], true
}

// WriteArchive writes the content of Dir as a tar archive, for a shim that runs argv.
func WriteArchive(w io.Writer, argv []string) error {
	files, err := programFiles()
	if err != nil {
		return fmt.Errorf("find the files of swarmd: %w", err)
	}
	archive := tar.NewWriter(w)
	for name, path := range files {
		if err := addFile(archive, name, path); err != nil {
			return err
		}
	}
	command, err := json.Marshal(argv)
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: commandFile, Mode: 0o444, Size: int64(len(command))}); err != nil {
		return err
	}
	if _, err := archive.Write(command); err != nil {
		return err
	}
	return archive.Close()
}

func addFile(archive *tar.Writer, name, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o555, Size: info.Size()}); err != nil {
		return err
	}
	_, err = io.Copy(archive, f)
	return err
}

// programFiles returns the paths of the files that this program needs to run, by their name in Dir.
// Releases are static, but "go build" links to the C library.
func programFiles() (map[string]string, error) {
	program, err := elf.Open(ownExecutable)
	if err != nil {
		return nil, err
	}
	defer func() { _ = program.Close() }()
	interpreter := program.Section(".interp")
	if interpreter == nil {
		return map[string]string{startFile: ownExecutable}, nil
	}
	loader, err := interpreter.Data()
	if err != nil {
		return nil, err
	}
	mappings, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return nil, err
	}
	files := map[string]string{startFile: strings.TrimRight(string(loader), "\x00"), dynamicFile: ownExecutable}
	for line := range strings.Lines(string(mappings)) {
		// The fields are the address, permissions, offset, device, inode and path.
		if fields := strings.Fields(line); len(fields) > 5 && strings.Contains(fields[1], "x") {
			if name := libraryName(fields[5]); name != "" {
				files[name] = fields[5]
			}
		}
	}
	return files, nil
}

// libraryName returns the name by which the loader looks for a file, or "" if it is not a library.
func libraryName(path string) string {
	library, err := elf.Open(path)
	if err != nil {
		return ""
	}
	defer func() { _ = library.Close() }()
	if names, _ := library.DynString(elf.DT_SONAME); len(names) > 0 {
		return names[0]
	}
	return ""
}
