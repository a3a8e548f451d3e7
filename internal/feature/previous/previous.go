package previous

// Capabilities returns the names that a leader of 0.12.0 expects from every manager before it admits those features.
func Capabilities() []string {
	return []string{
		"volume-moves", "pin-moves", "stack-moves", "data-backups", "update-backups", "load-and-undo", "schedules",
		"route-markers", "registry-logins", "notifications", "discord-and-gotify", "shipped-images", "project-machines",
		"stack-operations", "data-rollbacks", "deploys", "users", "site-check-pages", "pairing", "read-socket",
		"host-settings", "local-networks", "unconfined-paths",
	}
}
