package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"time"
)

// forcedFile records when --force-new-cluster took effect.
const forcedFile = "forced"

// shouldForceNew reports whether --force-new-cluster applies, or else why it is
// ignored. The flag takes effect only once because it may be left in a unit file:
// forcing again would split the group from managers that joined since, and lose writes
// they acknowledged.
func (n *node) shouldForceNew(ctx context.Context) (force bool, ignoredReason string, err error) {
	if !n.cfg.ForceNewCluster {
		return false, "", nil
	}
	switch when, err := n.dir.read(forcedFile); {
	case err == nil:
		ignoredReason = fmt.Sprintf("--force-new-cluster is ignored: it was already applied (%s), and other managers may have joined since: remove the flag; to apply it again and drop those managers, remove %s and restart",
			strings.TrimSpace(string(when)), n.dir.join(forcedFile))
		n.cfg.Log.WarnContext(ctx, "ignoring --force-new-cluster", slog.String("reason", ignoredReason))
		return false, ignoredReason, nil
	case !errors.Is(err, fs.ErrNotExist):
		return false, "", fmt.Errorf("check for an earlier --force-new-cluster: %w", err)
	}
	// A node that was promoted or removed since it started has no log and must join.
	had, err := n.dir.has(raftDir)
	return had || !n.hadRole, "", err
}

// recordForced writes forcedFile. It runs before any other manager can join.
func (n *node) recordForced() error {
	return n.dir.write([]byte(n.cfg.Now().UTC().Format(time.RFC3339)+"\n"), forcedFile)
}
