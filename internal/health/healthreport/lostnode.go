package healthreport

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
)

// ifLost returns all steps after the loss of a node, because receivers do not get the advice for its services.
func (h *check) ifLost(node subject) string {
	removal := fmt.Sprintf("run 'swarmctl node rm %s'", node.name)
	if h.isManager(node.nodeID) {
		removal = removeManager(node.name)
	}
	return "if it is permanently lost, " + h.dataStep(node.nodeID) + removal
}

// dataStep returns the step that precedes the removal of a node with data, or "".
func (h *check) dataStep(nodeID string) string {
	if h.Snapshot == nil {
		return ""
	}
	var oldest *skep.DataBackup
	unsaved := ""
	for _, i := range h.localData() {
		if i.Node.GetId() != nodeID || !i.Lost() {
			continue
		}
		if slices.ContainsFunc(i.Claims, claims.FromBackup) {
			return "" // the swarm was restored, so data-not-restored has the steps
		}
		switch backup := coverage.Result(h.Snapshot, cmp.Or(i.CoveredBy, i).Id); {
		case backup.SavedAt == nil, coverage.Plan(h.Snapshot) == nil:
			if _, exists := h.Snapshot.Services.Named(i.Services[0]); exists {
				unsaved = fmt.Sprintf("see 'swarmctl service explain %s', whose data has no backup, and ", i.Services[0])
			}
		case oldest == nil, backup.SavedAt.AsTime().Before(oldest.SavedAt.AsTime()):
			oldest = backup
		}
	}
	if oldest == nil {
		return unsaved
	}
	return fmt.Sprintf("restore its data from %s ago on another node with 'swarmctl volume restore --all', and ", coverage.Age(oldest, h.Now))
}
