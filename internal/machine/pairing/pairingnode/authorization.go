package pairingnode

import (
	"context"
	"log/slog"
	"slices"
	"strings"
)

// pluginWarning logs an engine's authorization plugins whenever they change.
type pluginWarning struct{ logged []string }

func (w *pluginWarning) update(ctx context.Context, log *slog.Logger, plugins []string) {
	if len(plugins) > 0 && !slices.Equal(plugins, w.logged) {
		log.WarnContext(ctx, "swarmd's sockets bypass the Docker Engine's authorization plugins; "+
			"by default, a manager admits only root to them", slog.String("plugins", strings.Join(plugins, ", ")))
	}
	w.logged = plugins
}
