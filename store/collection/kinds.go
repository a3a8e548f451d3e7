package collection

import (
	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/jobpb"
)

// AutoUpdates returns the records of the automatic updates of stacks, by [state.AutoUpdatesID].
func AutoUpdates() Collection[*skep.AutoUpdates] {
	return New(state.AutoUpdatesKind, state.AutoUpdatesOf, state.AutoUpdatesResource)
}

// BackupKeys returns the repository of backups, whose ID is [state.BackupKeysKind].
func BackupKeys() Collection[*skep.BackupKeys] {
	return New(state.BackupKeysKind, state.BackupKeysOf, state.BackupKeysResource)
}

// BackupPlans returns the plan of backups, whose ID is [state.BackupPlanKind].
func BackupPlans() Collection[*skep.BackupPlan] {
	return New(state.BackupPlanKind, state.BackupPlanOf, state.BackupPlanResource)
}

// DataBackups returns the results of backups, by [state.DataBackupID].
func DataBackups() Collection[*skep.DataBackup] {
	return New(state.DataBackupKind, state.DataBackupOf, state.DataBackupResource)
}

// DataRollbacks returns the rollbacks of stacks with their data, by [state.DataRollbackID].
func DataRollbacks() Collection[*skep.DataRollback] {
	return New(state.DataRollbackKind, state.DataRollbackOf, state.DataRollbackResource)
}

// Deploys returns the deploys that the leader runs or has run, by [state.DeployID].
func Deploys() Collection[*skep.StackDeploy] {
	return New(state.DeployKind, state.DeployOf, state.DeployResource)
}

// ReturnPoints returns what the running deploys would undo, by [state.ReturnPointID].
func ReturnPoints() Collection[*skep.ReturnPoint] {
	return New(state.DeployReturnKind, state.ReturnPointOf, state.ReturnPointResource)
}

// HostNames returns the host names of the replicas with data, by [state.HostNameID].
func HostNames() Collection[*skep.ReplicaName] {
	return New(state.HostNameKind, state.HostNameOf, state.HostNameResource)
}

// HostNetworks returns what the machines have reported of their networks, by [state.HostNetworkID].
func HostNetworks() Collection[*skep.HostNetwork] {
	return New(state.HostNetworkKind, state.HostNetworkOf, state.HostNetworkResource)
}

// Inventories returns what the leader knows about the volumes of paired engines, by [state.InventoryID].
func Inventories() Collection[*skep.NodeInventory] {
	return New(state.InventoryKind, state.InventoryOf, state.InventoryResource)
}

// JobSchedules returns the records of scheduled jobs, by [state.JobScheduleID].
func JobSchedules() Collection[*skep.JobSchedule] {
	return New(state.JobScheduleKind, unlessNil(state.JobScheduleOf), state.JobScheduleResource)
}

// Releases returns the release to which every manager has been upgraded, whose ID is [state.ReleaseKind].
func Releases() Collection[*skep.SwarmRelease] {
	return New(state.ReleaseKind, state.ReleaseOf, state.ReleaseResource)
}

// SiteFindings returns what is known of sites and ports, whose ID is [state.SiteFindingsKind].
func SiteFindings() Collection[*skep.SiteFindings] {
	return New(state.SiteFindingsKind, state.SiteFindingsOf, state.SiteFindingsResource)
}

// SiteHolds returns the holds of visitors, by [state.SiteHoldID].
func SiteHolds() Collection[*skep.SiteHold] {
	return New(state.SiteHoldKind, state.SiteHoldOf, state.SiteHoldResource)
}

// NetworkFindings returns the lasting faults of the network, whose ID is [state.NetworkFindingsKind].
func NetworkFindings() Collection[*skep.NetworkFindings] {
	return New(state.NetworkFindingsKind, state.NetworkFindingsOf, state.NetworkFindingsResource)
}

// ProjectMachines returns the machines of the projects, by [state.ProjectMachinesID].
func ProjectMachines() Collection[*skep.ProjectMachines] {
	return New(state.ProjectMachinesKind, state.ProjectMachinesOf, state.ProjectMachinesResource)
}

// Receivers returns the receivers of notifications, by [state.ReceiverID].
func Receivers() Collection[*skep.StoredReceiver] {
	return New(state.ReceiverKind, state.ReceiverOf, state.ReceiverResource)
}

// RegistryLogins returns the logins for image registries, by [state.RegistryLoginID].
func RegistryLogins() Collection[*skep.StoredRegistryLogin] {
	return New(state.RegistryLoginKind, state.RegistryLoginOf, state.RegistryLoginResource)
}

// RestoredImages returns the images that come from a restored state, by [state.RestoredImageID].
func RestoredImages() Collection[*skep.RestoredImage] {
	return New(state.RestoredImageKind, state.RestoredImageOf, state.RestoredImageResource)
}

// ServiceMounts returns the records of the mounts of projects, by [state.ServiceMountsID].
func ServiceMounts() Collection[*skep.ServiceMounts] {
	return New(state.ServiceMountsKind, state.ServiceMountsOf, state.ServiceMountsResource)
}

// ShippedImages returns the images that the managers hold, by [state.ShippedImageID].
func ShippedImages() Collection[*skep.ShippedImage] {
	return New(state.ShippedImageKind, state.ShippedImageOf, state.ShippedImageResource)
}

// StackHistories returns the lists of the revisions of stacks, by [state.StackHistoryID].
func StackHistories() Collection[*skep.StackRevisions] {
	return New(state.StackHistoryKind, unlessNil(state.StackHistoryOf), state.NewStackHistory)
}

// StackJobs returns the runs of the jobs of stacks, by [state.StackJobID].
func StackJobs() Collection[*jobpb.Runs] {
	return New(state.StackJobKind, state.StackJobOf, state.StackJobResource)
}

// UnattendedUpdates returns the running or latest unattended updates of stacks, by [state.UnattendedUpdateID].
func UnattendedUpdates() Collection[*skep.UnattendedUpdate] {
	return New(state.UnattendedUpdateKind, state.UnattendedUpdateOf, state.UnattendedUpdateResource)
}

// UserAuthorities returns the certificate authority of the users, whose ID is [state.UserAuthorityKind].
func UserAuthorities() Collection[*skep.UserAuthority] {
	return New(state.UserAuthorityKind, state.UserAuthorityOf, state.UserAuthorityResource)
}

// Users returns the users, by their IDs.
func Users() Collection[*skep.User] { return New(state.UserKind, state.UserOf, state.UserResource) }

// VolumeClaims returns the claims of services on local data, by [state.VolumeClaimID].
func VolumeClaims() Collection[*skep.VolumeClaim] {
	return New(state.VolumeClaimKind, state.VolumeClaimOf, state.VolumeClaimResource)
}

// VolumeDefinitions returns the volumes that services gave a driver or driver options.
func VolumeDefinitions() Collection[*skep.VolumeDefinition] {
	return New(state.VolumeDefinitionKind, state.VolumeDefinitionOf, state.VolumeDefinitionResource)
}

// VolumeMoves returns the moves of local volumes, by [state.VolumeMoveID].
func VolumeMoves() Collection[*skep.VolumeMove] {
	return New(state.VolumeMoveKind, state.VolumeMoveOf, state.VolumeMoveResource)
}

// VolumeRestores returns the restores of local data, by [state.VolumeRestoreID].
func VolumeRestores() Collection[*skep.VolumeRestore] {
	return New(state.VolumeRestoreKind, state.VolumeRestoreOf, state.VolumeRestoreResource)
}

// unlessNil adapts a decoder that returns nil for a resource without a value.
func unlessNil[M any](decode func(*api.Resource) *M) func(*api.Resource) (*M, bool) {
	return func(r *api.Resource) (*M, bool) {
		value := decode(r)
		return value, value != nil
	}
}
