package insight

import (
	"fmt"

	"skep/api/skep"
	"skep/internal/enginedisk"
)

// checkEngineDisks reports each paired engine that is low on space, and once for all of them that
// logs grow without limit.
func (h *healthCheck) checkEngineDisks() {
	var unrotated []string
	for _, d := range h.engineDisks {
		name, about := d.GetHostname(), ofNode("disk-low", d.GetNodeId())
		switch {
		case d.GetLow():
			h.problem(about, skep.Problem_WARNING,
				fmt.Sprintf("node %s is low on disk space", name),
				fmt.Sprintf("%s is %s; on a full disk, pulls and writes fail", d.GetPath(), enginedisk.Text(d)),
				fmt.Sprintf("run 'swarmctl image prune --node %s'; 'docker system df' there shows the rest", name))
		case d.GetError() != "": // under the same ID, so that a leader without figures reports no recovery
			h.problem(about, skep.Problem_NOTE, fmt.Sprintf("the disk of node %s is not measured", name),
				d.GetError(), "until its swarmd can measure it, check the free space there with 'df'")
		}
		if d.GetUnrotatedLogs() {
			unrotated = append(unrotated, name)
		}
	}
	if len(unrotated) == 0 {
		return
	}
	h.problem(ofSwarm("logs-not-rotated"), skep.Problem_NOTE, "container logs are not rotated on "+someNames(unrotated),
		"the json-file log driver has no size limit by default, so logs can fill the disk",
		"run 'swarmctl cluster update --log-driver json-file --log-opt max-size=10m --log-opt max-file=3'; "+
			"it applies to new tasks of services that set no log driver")
}
