package manager

import (
	"context"
	"log/slog"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/userport/guard"
	"skep/internal/backup/backupserver"
	"skep/internal/data/inventory"
	"skep/internal/images/logins"
	"skep/internal/images/shipped/shippedserver"
	"skep/internal/project/reservednames"
	"skep/internal/service/converge"
	"skep/internal/service/logstream"
	"skep/internal/stack/autoupdate/autoupdateserver"
	"skep/internal/stack/autoupdate/outdated"
	"skep/internal/stack/deploy/deployserver"
	"skep/internal/stack/mountfacts"
	"skep/internal/stack/plan"
	"skep/internal/stack/stackserver"
	"skep/internal/state"
	"skep/store"
)

// newStacks returns the Stacks service, with the leader component that runs its deploys.
func (m *Manager) newStacks(
	reports *inventory.Server, registries *logins.Server, images *shippedserver.Server, sites deployserver.Sites, backups *backupserver.Leader,
) *stackserver.Server {
	planner := &plan.Planner{
		Store: m.store, Now: m.cfg.Now, Screen: m.Screen, WithReports: reports.Current, AskNode: reports.AskNode, Ask: reports.Ask,
		Control: func(over *store.Store) api.ControlServer { return m.services.control.WithStore(over) },
	}
	inspector := &mountfacts.Inspector{
		Store: m.store, Ask: reports.Ask, Check: guard.CheckService,
		Read: func(ctx context.Context, c *api.ContainerSpec, examined []string) *skep.ImageVolumes {
			if state.IsShipped(c.Image) {
				return images.Volumes(ctx, c.Image, examined)
			}
			volumes, err := registries.ImageVolumes(ctx, c, examined)
			if err != nil {
				m.cfg.Log.DebugContext(ctx, "failed to read the volumes of an image", slog.Any("error", err))
			}
			return volumes
		},
	}
	deploys := deployserver.New(planner, deployserver.Config{
		Mixed: m.Mixed,
		Audit: func(ctx context.Context) context.Context {
			return m.audit.Recording(ctx, skep.Stacks_Apply_FullMethodName)
		},
		Restrict:     (&guard.Guard{Store: m.store}).Restrict,
		CheckService: guard.CheckService,
		Tasks:        m.taskReader,
		Sites:        sites,
		BackUp:       backups.BackUpForDeploy,
		HasWritten:   deployserver.AskForWrites(reports.Ask),
		Inspect:      inspector.Inspect,
		LostImages:   images.Lost,
		PlatformsOf:  registries.ImagePlatforms,
		LookUp:       (&outdated.Server{Store: m.store, Logins: registries}).LookUp,
		Backups:      deployserver.Backups{Read: m.readBackups, NewID: newID},
		Log:          m.cfg.Log,
	})
	names := &reservednames.Coordinator{Store: m.store, Ask: reports.Ask, Log: m.cfg.Log}
	return &stackserver.Server{
		Planner: planner, Leader: deploys, Inspect: inspector.Inspect, Ask: reports.Ask, Names: names,
		ShipsTags: func() bool { return !m.Mixed() },
		AutoUpdates: func(s *store.Snapshot, name string) *skep.AutoUpdateStatus {
			return autoupdateserver.Status(s, name, m.cfg.Now())
		},
	}
}

// newAutoUpdates returns the leader component that starts the automatic updates.
func (m *Manager) newAutoUpdates() *autoupdateserver.Runner {
	registries := &outdated.Server{Store: m.store, Logins: m.services.logins}
	return &autoupdateserver.Runner{
		Store: m.store, Now: m.cfg.Now, NewID: newID, Log: m.cfg.Log,
		LookUp: registries.LookUp, VersionOf: registries.Logins.ImageVersion, Start: m.services.stacks.Leader.StartUpdate,
	}
}

func (m *Manager) taskReader(ctx context.Context) converge.Reader {
	return converge.Reader{
		Logs: func(taskID string, lines int, until time.Time) (string, error) {
			return logstream.Tail(ctx, m.services.logs, taskID, lines, until)
		},
		CheckOutput: func(taskID string) string {
			e, _ := m.services.insight.ExplainTask(ctx, &skep.ExplainTaskRequest{TaskId: taskID}) // the failure matters more
			return e.GetCheckOutput()
		},
	}
}
