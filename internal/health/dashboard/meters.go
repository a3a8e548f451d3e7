package dashboard

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/docker/go-units"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
)

// fullPercent is the use of memory from which its bar warns.
const fullPercent = 90

// meter is a bar for a resource of a node: what the machine uses if that is known, and otherwise what tasks reserve.
type meter struct {
	Label, Text string
	Percent     int
	Full        bool
}

// machineUsage is what some machines use, by node ID.
type machineUsage struct {
	byNode map[string]*skep.MachineStats
	// reasons says why a node has no figures. absence does so for all nodes.
	reasons map[string]string
	absence string
}

// measureMachines returns what the machines that are up use.
func (s *Server) measureMachines(r request, machines ...pair.Machine) machineUsage {
	request, up := &skep.StatsRequest{}, map[string]bool{}
	for _, m := range machines {
		if id := m.Engine.GetId(); m.Swarmd.GetStatus().GetState() != api.NodeStatus_DOWN {
			request.NodeIds, up[id] = append(request.NodeIds, id), true
		}
	}
	if len(up) == 0 {
		return machineUsage{}
	}
	a := r.polls.machines.latest(r, func(ctx context.Context) (*skep.StatsResponse, error) {
		return skep.NewTunnelClient(s.cfg.Conn).Stats(ctx, request)
	})
	u := machineUsage{byNode: map[string]*skep.MachineStats{}, reasons: map[string]string{}, absence: a.absence}
	for _, stats := range a.response.GetMachines() {
		if up[stats.NodeId] {
			u.byNode[stats.NodeId] = stats
		}
	}
	for _, n := range a.response.GetSilentNodes() {
		u.reasons[n.NodeId] = "not measured: " + redactor{}.message(n.Reason)
	}
	return u
}

// meters returns the bars of a node. used is nil if the node was not measured.
func meters(total, reserved *api.Resources, used *skep.MachineStats) []meter {
	allCPUs, reservedCPUs, reservedMemory := cpus(total.GetNanoCpus()), cpus(reserved.NanoCpus), size(reserved.MemoryBytes)
	if used == nil {
		return []meter{{
			Label: "CPUs reserved", Text: reservedCPUs + " of " + allCPUs, Percent: percent(reserved.NanoCpus, total.GetNanoCpus()),
		}, {
			Label: "Memory reserved", Text: reservedMemory + " of " + size(total.GetMemoryBytes()),
			Percent: percent(reserved.MemoryBytes, total.GetMemoryBytes()),
		}}
	}
	cpu := meter{Label: "CPU used", Percent: int(math.Round(used.CpuPercent))}
	cpu.Text = fmt.Sprintf("%d%% of %s cores", cpu.Percent, allCPUs)
	if allCPUs == "1" {
		cpu.Text = strings.TrimSuffix(cpu.Text, "s")
	}
	inUse, installed := int64(used.MemoryBytes), int64(used.MemoryTotalBytes)
	memory := meter{Label: "Memory used", Text: size(inUse) + " of " + size(installed), Percent: percent(inUse, installed)}
	memory.Full = memory.Percent >= fullPercent
	if reserved.NanoCpus > 0 {
		cpu.Text += ", " + reservedCPUs + " reserved"
	}
	if reserved.MemoryBytes > 0 {
		memory.Text += ", " + reservedMemory + " reserved"
	}
	return []meter{cpu, memory}
}

func percent(part, whole int64) int {
	return int(math.Round(100 * float64(part) / float64(max(whole, 1))))
}

func cpus(nano int64) string { return strconv.FormatFloat(float64(nano/1e6)/1e3, 'f', -1, 64) }

// size formats bytes with one decimal at most: "1.5GiB".
func size(bytes int64) string {
	value, unit, _ := strings.Cut(units.CustomSize("%.1f %s", float64(bytes), 1024, []string{"B", "KiB", "MiB", "GiB", "TiB"}), " ")
	return strings.TrimSuffix(value, ".0") + unit
}
