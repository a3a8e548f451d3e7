package localengine

import (
	"slices"
	"strings"
)

const mountTableFile = "/proc/self/mounts"

// automount is the type of the placeholder that mounts a disk at the first access.
const automount = "autofs"

// mountEntry is a line in a machine's table of mounts.
type mountEntry struct{ point, kind string }

// mountTable is in the kernel's order.
type mountTable []mountEntry

func parseMounts(text string) (table mountTable) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) >= 3 {
			table = append(table, mountEntry{point: unescape.Replace(fields[1]), kind: fields[2]})
		}
	}
	return table
}

// holderOf returns the mount that has a path without symbolic links. Of the mounts above the path, the last one hides
// the others.
func (table mountTable) holderOf(path string) (holder mountEntry) {
	for _, m := range table {
		isLateRoot := m.point == "/" && holder.kind != "" // a table can list the root after the mounts on it
		if strings.HasPrefix(path+"/", strings.TrimSuffix(m.point, "/")+"/") && !isLateRoot {
			holder = m
		}
	}
	return holder
}

// isMounted reports whether a file system is mounted at point. It may be on any device, because their numbers change.
func (table mountTable) isMounted(point string) bool {
	return point == "/" || slices.ContainsFunc(table, func(m mountEntry) bool { return m.point == point && m.kind != automount })
}
