package mounttable

import (
	"slices"
	"strings"
)

// File has the table of this process.
const File = "/proc/self/mounts"

// Automount is the type of the placeholder that mounts a disk at the first access.
const Automount = "autofs"

// Entry is a line in a machine's table of mounts.
type Entry struct{ Point, Kind string }

// Table is a machine's table of mounts, in the kernel's order.
type Table []Entry

// Parse reads the content of [File].
func Parse(text string) (table Table) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) >= 3 {
			table = append(table, Entry{Point: unescape.Replace(fields[1]), Kind: fields[2]})
		}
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
