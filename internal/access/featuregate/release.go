package featuregate

import (
	"cmp"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// RecordedRelease returns the latest release to which every manager of the swarm has been upgraded. It returns 0 if
// that was 0.12.0 or earlier, and during a takeover.
func RecordedRelease(s *store.Snapshot) version.Release {
	record, _ := collection.Releases().Get(s, state.ReleaseKind)
	return version.Release(record.GetRelease())
}

// RecordRelease records that every manager runs this release.
func RecordRelease(tx *store.Tx) error {
	if RecordedRelease(tx.Snapshot) >= version.Current {
		return nil
	}
	return collection.Releases().Put(tx, &skep.SwarmRelease{Release: uint32(version.Current)})
}

// ForgetRelease deletes the record, for a swarm that returns to Docker's managers.
func ForgetRelease(tx *store.Tx) error {
	_, err := collection.Releases().Remove(tx, state.ReleaseKind)
	return err
}

// CheckManager returns a Precondition error if a node with the given version of Skep may not be a manager of a
// swarm whose [RecordedRelease] is recorded. subject names the node in the error.
func CheckManager(subject, nodeVersion string, recorded version.Release) error {
	if version.ReleaseOf(nodeVersion) >= recorded {
		return CheckRollingUpgrade(subject, nodeVersion)
	}
	return model.Errorf(model.Precondition, "%s runs %s, but the managers of this swarm need Skep %s or later: "+
		"install that on it, and restart its swarmd", subject, describeVersion(nodeVersion), recorded)
}

// CheckRollingUpgrade returns a Precondition error if a manager with the given version of Skep cannot run in one swarm
// with managers of this release. subject names it in the error.
func CheckRollingUpgrade(subject, managerVersion string) error {
	if version.ReleaseOf(managerVersion) >= version.Current-1 {
		return nil
	}
	return model.Errorf(model.Precondition, `%s runs %s, which is more than one release behind %s, so all managers must be upgraded together:
  1. Save a backup and the unlock key: 'swarmctl cluster backup before-upgrade.backup' and, with autolock, 'swarmctl cluster unlock-key'.
  2. Install the new package on every manager.
  3. Run 'systemctl stop swarmd' on every manager.
  4. Run 'systemctl start swarmd' on every manager and, with autolock, 'swarmctl cluster unlock'.
  5. Run 'swarmctl cluster upgrade' for the workers.
Tasks keep running. From step 3 until most managers are back, the swarm accepts no commands, replaces no failed tasks, `+
		"and starts no scheduled jobs or backups, and the managers' loopback ports are closed",
		subject, describeVersion(managerVersion), version.Current)
}

func describeVersion(nodeVersion string) string {
	return "Skep " + cmp.Or(nodeVersion, "without a version")
}
