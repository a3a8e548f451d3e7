package mounttable

import (
	"os"
	"slices"
	"strings"
)

// Automount is the type of the placeholder that mounts a disk at the first access.
const Automount = "autofs"

// Entry is a line in a machine's table of mounts.
type Entry struct {
	Point, Kind string
	// Root is the directory of the file system that appears at Point.
	Root string
	// Options are those of the file system, separated by commas.
	Options string
}

// Table is a machine's table of mounts, in the kernel's order.
type Table []Entry

// Read returns the table of this process.
func Read() (Table, error) { return ReadOf("/proc/self") }

// ReadOf returns the table of the process with a directory in /proc.
func ReadOf(process string) (Table, error) {
	text, err := os.ReadFile(process + "/mountinfo")
	return Parse(string(text)), err
}

// Parse reads the format of proc_pid_mountinfo(5), and skips malformed lines. Package procfs leaves the paths escaped,
// and rejects the whole table if the source of one mount is "-".
func Parse(text string) (table Table) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(text) {
		// ID PARENT DEVICE ROOT POINT OPTIONS [TAGS] - TYPE SOURCE OPTIONS, where the source may be empty.
		before, after, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " - ")
		mount, fileSystem := strings.Split(before, " "), strings.SplitN(after, " ", 3)
		if len(mount) < 5 || len(fileSystem) < 3 {
			continue
		}
		table = append(table, Entry{
			Point: unescape.Replace(mount[4]), Kind: fileSystem[0], Root: unescape.Replace(mount[3]), Options: fileSystem[2],
		})
	}
	return table
}

// HolderOf returns the mount that has a path without symbolic links. Of the mounts above the path, the last one hides
// the others.
func (table Table) HolderOf(path string) (holder Entry) {
	for _, m := range table {
		isLateRoot := m.Point == "/" && holder.Kind != "" // a table can list the root after the mounts on it
		if strings.HasPrefix(path+"/", strings.TrimSuffix(m.Point, "/")+"/") && !isLateRoot {
			holder = m
		}
	}
	return holder
}

// IsMounted reports whether a file system is mounted at point. It may be on any device, because their numbers change.
func (table Table) IsMounted(point string) bool {
	return point == "/" || slices.ContainsFunc(table, func(m Entry) bool { return m.Point == point && m.Kind != Automount })
}

// IsNetworkFileSystem reports whether a type of file system has its files on another machine.
func IsNetworkFileSystem(kind string) bool {
	return slices.Contains([]string{
		"nfs", "nfs4", "cifs", "smb3", "ceph", "ceph-fuse", "glusterfs", "lustre", "beegfs", "gfs2", "ocfs2", "afs",
		"sshfs", "rclone", "s3fs", "gcsfuse", "juicefs", "seaweedfs", "mfs",
	}, strings.TrimPrefix(kind, "fuse."))
}
