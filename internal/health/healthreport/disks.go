package healthreport

import (
	"cmp"
	"fmt"
	"strings"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/machine/diskspace"
	"skep/internal/sys/escape"
)

// fullPercent is the usage from which a low disk is critical.
const fullPercent = 99

// checkEngineDisks reports each paired engine that is low on space, and once for all of them that
// logs grow without limit.
func (h *check) checkEngineDisks() {
	var unrotated []string
	for _, d := range h.EngineDisks {
		name := d.GetHostname()
		var low []string
		failure, full := "", false
		for _, disk := range diskspace.All(d) {
			if disk.GetLow() {
				low = append(low, disk.GetPath()+" is "+diskspace.Text(disk))
				full = full || disk.GetUsedPercent() >= fullPercent
			}
			failure = cmp.Or(failure, disk.GetError())
		}
		switch {
		case len(low) > 0:
			h.report(finding{
				kind: problem.DiskLow, about: h.ofNode(d.GetNodeId()), worse: full,
				what: fmt.Sprintf("node %s is low on disk space", name),
				why:  strings.Join(low, "; ") + "; on a full disk, pulls and writes fail",
			})
		case isDown(h.node(d.GetNodeId())): // that problem hides this one
		case failure != "": // under the same ID, so that a leader without figures reports no recovery
			h.report(finding{
				kind: problem.DiskLow, about: h.ofNode(d.GetNodeId()), minor: true,
				what: fmt.Sprintf("the disk of node %s is not measured", name), why: failure,
				next: "until its swarmd can measure it, check the free space there with 'df'",
			})
		}
		h.checkInodes(d)
		if d.GetPruneFailure() != "" {
			h.report(finding{
				kind: problem.PruneFailing, about: h.ofNode(d.GetNodeId()),
				what: fmt.Sprintf("the unused images of node %s are not pruned", name), why: d.GetPruneFailure(),
			})
		}
		if d.GetUnrotatedLogs() {
			unrotated = append(unrotated, name)
		}
	}
	if len(unrotated) > 0 {
		h.report(finding{
			kind: problem.LogsNotRotated, what: "container logs are not rotated on " + someNames(unrotated),
			why: "the json-file log driver has no size limit by default, so logs can fill the disk",
		})
	}
}

// checkInodes reports an engine with a disk that has room, but can take few more files. Some file systems derive their
// inodes from their free space, so a disk that is low on both is only reported as low on space.
func (h *check) checkInodes(engine *skep.EngineDisk) {
	for _, d := range diskspace.All(engine) {
		if !d.GetLowInodes() || d.GetLow() {
			continue
		}
		about := h.ofNode(engine.GetNodeId())
		h.report(finding{
			kind: problem.InodesLow, about: about, worse: d.UsedInodesPercent >= fullPercent,
			what: fmt.Sprintf("node %s is low on inodes", engine.GetHostname()),
			why: fmt.Sprintf("%s has used %d%% of its inodes and can take %d more files, although it is only %d%% full; "+
				"without inodes, no container can be created", d.Path, d.UsedInodesPercent, d.AvailableInodes, d.UsedPercent),
			next: fmt.Sprintf("%s; 'du --inodes -x -d 2 %s | sort -n' there shows where the other files are",
				problem.InodesLow.Remedy(about.name), escape.Argument(d.Path)),
		})
		return
	}
}
