package healthreport_test

import (
	"strings"
	"testing"

	"skep/api/skep"
)

// The report is what the dashboard shows, and what receivers get.
func TestReportLacksTheMessagesOfABackupCommand(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startDatabase()
	w.backups(&skep.BackupPlan{})
	w.saved("the backup command exited with status 1: no such user horse-staple")
	if report := w.report().String(); !strings.Contains(report, "exited with status 1") || strings.Contains(report, "horse-staple") {
		t.Errorf("got %s", report)
	}
}
