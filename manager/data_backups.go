package manager

import (
	"context"
	"io"
	"path/filepath"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/userport/guard"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/restic"
	"skep/internal/backup/restore"
	"skep/internal/engine/nodelink/nodelinkserver"
	"skep/internal/images/shipped/shippedserver"
	"skep/internal/stack/backupchoice"
	"skep/store"
	"skep/store/swarmds"
)

func (m *Manager) newBackups(links *nodelinkserver.Links, images *shippedserver.Server) *backupserver.Leader {
	cache := filepath.Join(filepath.Dir(m.cfg.Dir), restic.CacheName)
	return &backupserver.Leader{
		Store: m.store, Ask: m.askAboutBackups(links), Now: m.cfg.Now, Log: m.cfg.Log, Images: images.Archive,
		AuthorizeCommand: m.authorizeBackupCommand, Current: m.oncePaired,
		Open: func(r *skep.BackupRepository) backupserver.Repository {
			record := func(ctx context.Context, damage error) { m.backupDamage().Record(ctx, r, damage.Error()) }
			return restic.Repository{BackupRepository: r, CacheDir: cache, OnDamage: record}
		},
		WriteState: func(w io.Writer, publicKey string) error { return m.backupServer().Write(w, publicKey) },
	}
}

func (m *Manager) backupDamage() backupserver.DamageRecorder {
	return backupserver.DamageRecorder{Store: m.store, Log: m.cfg.Log}
}

func (m *Manager) askAboutBackups(links *nodelinkserver.Links) swarmds.Ask {
	return m.backupDamage().Watching(backupserver.RecordingHolders(m.store, links.Ask))
}

// authorizeBackupCommand audits a backup command, or its refusal.
func (m *Manager) authorizeBackupCommand(ctx context.Context, s *store.Snapshot, service *api.Service, task *api.Task) error {
	const action = "backup command"
	if err := guard.CheckBackupCommand(s, service, task); err != nil {
		m.audit.Denied(ctx, action, err)
		return err
	}
	m.audit.Accessed(ctx, action, "in a task of service "+store.NameOf(service))
	return nil
}

func (m *Manager) newRestorer(links *nodelinkserver.Links) *restore.Restorer {
	return &restore.Restorer{
		Store: m.store, Ask: m.askAboutBackups(links), Audit: m.audit.Accessed,
		CreateService: func(ctx context.Context, r *api.CreateServiceRequest) (*api.CreateServiceResponse, error) {
			return m.services.control.CreateService(ctx, r)
		},
		RevertedService: func(ctx context.Context, stack, name string) (*api.Service, error) {
			return m.services.stacks.Leader.RevertedService(ctx, stack, name)
		},
	}
}

// readBackups lists the snapshots, for the choice of the backup to which a stack returns.
func (m *Manager) readBackups(ctx context.Context) (backupchoice.Repository, error) {
	snapshots, err := m.services.backups.Snapshots(ctx)
	return backupchoice.Repository{Snapshots: snapshots, ManifestOf: restore.ReadOnce(ctx, m.services.backups.ManifestOf, nil)}, err
}
