package engines

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// viewItem is one thing that a service sees, such as "variable LEVEL" or "file /conf/app.conf".
type viewItem struct{ service, name string }

// isSetting reports whether a key such as cpuset decides the item.
func (i viewItem) isSetting() bool { return strings.HasPrefix(i.name, "setting ") }

// projectView holds all that the running containers of a project see.
type projectView map[viewItem]string

// viewScript prints a line "NAME=VALUE" for each variable, and for each file and folder below /conf and /data. The
// projects mount their settings and their data there. Git's placeholders are no data.
// The settings are the limits under either version of cgroups, and whether the host names in $NAMES resolve.
const viewScript = `
echo container=running
env -u HOSTNAME | while read -r line; do echo "variable $line"; done
find /conf /data -mindepth 1 ! -name .gitkeep 2>/dev/null | while read -r path; do
	if [ -d "$path" ]; then echo "folder $path=exists"; else echo "file $path=$(tr '\n' ' ' <"$path")"; fi
done
echo "setting umask=$(umask)"
echo "setting domainname=$(cat /proc/sys/kernel/domainname)"
cd /sys/fs/cgroup
for file in cpuset/cpuset.cpus cpu/cpu.shares cpu/cpu.cfs_*_us memory/memory.memsw.limit_in_bytes memory/memory.oom_control \
	blkio/blkio.*weight blkio/blkio.throttle.*_device cpuset.cpus cpu.weight cpu.max memory.swap.max io.*weight io.max; do
	if [ -f "$file" ]; then read -r value <"$file"; echo "setting $file=$value"; fi
done
for name in $NAMES; do
	if getent hosts "$name" >/dev/null; then echo "setting name $name=resolves"; else echo "setting name $name=unknown"; fi
done`

// add records the output of viewScript.
func (v projectView) add(service, output string) {
	for line := range strings.Lines(output) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		v[viewItem{service, name}] += value + ";" // a second container must show
	}
}

// lacksPartOf reports whether an item of earlier is missing or has become empty.
func (v projectView) lacksPartOf(earlier projectView) bool {
	isEmpty := func(value string) bool { return strings.Trim(value, ";") == "" }
	for item, value := range earlier {
		if !isEmpty(value) && isEmpty(v[item]) {
			return true
		}
	}
	return false
}

// viewDifference is an item with its two values. That of a missing item is empty.
type viewDifference struct {
	viewItem
	compose, skep string
}

func differencesOf(compose, skep projectView) []viewDifference {
	all := maps.Clone(compose)
	maps.Copy(all, skep)
	var found []viewDifference
	for item := range all {
		if compose[item] != skep[item] {
			found = append(found, viewDifference{item, compose[item], skep[item]})
		}
	}
	return found
}

func listDifferences(found []viewDifference) string {
	var lines []string
	for _, d := range found {
		lines = append(lines, fmt.Sprintf("  %s, %s: %q under Compose, %q under Skep", d.service, d.name, d.compose, d.skep))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
