package nodelinknode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"

	"skep/api/skep"
)

// measureMachine reads what the whole machine uses from proc, which is the mount point of procfs.
func measureMachine(ctx context.Context, proc string) (*skep.NodeMessage, error) {
	first, err := readProcessorTimes(proc)
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(sampleInterval):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	second, err := readProcessorTimes(proc)
	if err != nil {
		return nil, err
	}
	stats, err := readMemory(proc)
	if err != nil {
		return nil, err
	}
	// The kernel's count of the time spent waiting for I/O can decrease.
	if busy, idle := second.busy-first.busy, max(second.idle-first.idle, 0); busy > 0 {
		stats.CpuPercent = 100 * float64(busy) / float64(busy+idle)
	}
	reply := &skep.StatsResponse{Machines: []*skep.MachineStats{stats}}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Measured{Measured: reply}}, nil
}

// processorTimes are the sums over all processors since boot, in ticks.
type processorTimes struct{ busy, idle int64 }

func readProcessorTimes(proc string) (processorTimes, error) {
	text, err := os.ReadFile(filepath.Join(proc, "stat"))
	if err != nil {
		return processorTimes{}, err
	}
	var user, nice, system, idle, iowait, irq, softirq, steal int64
	_, err = fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal)
	if err != nil {
		return processorTimes{}, fmt.Errorf("read /proc/stat: %w", err)
	}
	return processorTimes{busy: user + nice + system + irq + softirq + steal, idle: idle + iowait}, nil
}

func readMemory(procDir string) (*skep.MachineStats, error) {
	proc, err := procfs.NewFS(procDir)
	if err != nil {
		return nil, err
	}
	memory, err := proc.Meminfo()
	if err != nil {
		return nil, err
	}
	if memory.MemTotalBytes == nil || memory.MemAvailableBytes == nil {
		return nil, errors.New("/proc/meminfo lacks MemTotal or MemAvailable")
	}
	total, available := *memory.MemTotalBytes, *memory.MemAvailableBytes
	return &skep.MachineStats{MemoryBytes: total - min(available, total), MemoryTotalBytes: total}, nil
}
