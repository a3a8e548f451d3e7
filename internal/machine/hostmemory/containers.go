package hostmemory

import (
	"cmp"
	"slices"
	"strings"

	"skep/api/skep"
)

const maxLargest = 3

// largest returns the containers that use the most memory.
func (g *Gauge) largest(containers map[string]string) []*skep.MachineMemory_Container {
	var all []*skep.MachineMemory_Container
	for id, name := range containers {
		if used := g.usedBy(id); used > 0 {
			all = append(all, &skep.MachineMemory_Container{Name: name, UsedBytes: used})
		}
	}
	slices.SortFunc(all, func(a, b *skep.MachineMemory_Container) int {
		return cmp.Or(cmp.Compare(b.UsedBytes, a.UsedBytes), strings.Compare(a.Name, b.Name))
	})
	return all[:min(len(all), maxLargest)]
}

// usedBy returns the memory of a container that the kernel cannot drop, or 0 if its cgroup is not in a usual place.
func (g *Gauge) usedBy(id string) uint64 {
	for _, cgroup := range []string{"system.slice/docker-" + id + ".scope", "docker/" + id} { // the drivers systemd and cgroupfs
		if v2 := g.numbers("sys/fs/cgroup/" + cgroup + "/memory.stat"); len(v2) > 0 {
			return v2["anon"] + v2["shmem"]
		}
		if v1 := g.numbers("sys/fs/cgroup/memory/" + cgroup + "/memory.stat"); len(v1) > 0 {
			return v1["total_rss"] + v1["total_shmem"]
		}
	}
	return 0
}
