package feature

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/state"
	"skep/store"
)

// PairingCapability covers the records that pair a swarmd with a Docker Engine.
const PairingCapability = "pairing"

// DeploysCapability covers the records of the deploys that the leader runs.
const DeploysCapability = "deploys"

// StackOperationsCapability covers stopped stacks, and the deploys that stop, start or restart one.
const StackOperationsCapability = "stack-operations"

// PinMovesCapability covers the moves that change the node to which a service is pinned.
const PinMovesCapability = "pin-moves"

// StackMovesCapability covers the moves that copy folders, or take services without data along.
const StackMovesCapability = "stack-moves"

// RouteMarkersCapability says that a manager adds the marker of a new route to what its Traefik reads.
const RouteMarkersCapability = "route-markers"

// DataRollbacksCapability covers the rollbacks of stacks with their data.
const DataRollbacksCapability = "data-rollbacks"

// ImagesCapability covers the images that the managers hold.
const ImagesCapability = "shipped-images"

// Table returns every feature.
func Table() []Feature { return slices.Concat(workloads(), operations(), membership()) }

// workloads returns the features that affect how services run.
func workloads() []Feature {
	return []Feature{{
		Name: "cluster volumes", Plural: true,
		Requested: func(r proto.Message) bool { _, ok := r.(*api.CreateVolumeRequest); return ok },
		Stored:    clusterVolumes,
		Because:   "Docker managers before version 23 cannot store them",
		Trial:     RefusedInTrial, Revert: BlocksRevert, Older: SafeWithOlder,
	}, {
		Name: "process services", Plural: true,
		Requested: func(r proto.Message) bool { return runsProcess(serviceSpecOf(r)) },
		Stored:    processServices,
		Labels:    []string{state.ProcessLimitsLabel, state.ProcessSecretsLabel},
		Because:   "Docker managers cannot schedule them",
		Trial:     RefusedInTrial, Revert: BlocksRevert, Older: SafeWithOlder,
	}, {
		Name:     "placement strategy",
		Settings: []string{state.StrategyLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "keeping tasks with their local data",
		RPCs: []RPC{
			{skep.VolumeClaims_ListClaims_FullMethodName, Read, access.Everyone, Routine},
			{skep.VolumeClaims_ReleaseClaims_FullMethodName, Leader, access.Admins, Routine},
			{skep.VolumeClaims_PreviewEviction_FullMethodName, Read, access.Readers, Routine},
		},
		Settings: []string{state.LocalDataLabel},
		Kinds:    []string{state.VolumeClaimKind},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "the inventory of local volumes",
		RPCs: []RPC{
			{skep.LocalVolumes_ListLocalVolumes_FullMethodName, Read, access.Readers, Routine},
			{skep.LocalVolumes_ConfirmClaims_FullMethodName, Leader, access.Admins, Routine},
		},
		Kinds: []string{state.InventoryKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "volume moves", Plural: true,
		RPCs: []RPC{
			{skep.VolumeMoves_PlanVolumeMoves_FullMethodName, Leader, access.Admins, Routine},
			{skep.VolumeMoves_StartVolumeMoves_FullMethodName, Leader, access.Admins, Routine},
		},
		OpenRPCs: []RPC{
			{skep.VolumeMoves_ListVolumeMoves_FullMethodName, Leader, access.Admins, Routine},
			{skep.VolumeMoves_CancelVolumeMove_FullMethodName, Leader, access.Admins, Routine},
			{skep.VolumeMoves_DiscardVolumeCopy_FullMethodName, Leader, access.Admins, Routine},
		},
		Kinds:      []string{state.VolumeMoveKind},
		Describe:   describeVolumeMove,
		Because:    "Docker managers would start tasks on a volume that is being copied",
		Capability: "volume-moves",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name:       "moving a pinned service", // an older leader would drain the node, and leave the pin as it is
		Capability: PinMovesCapability,
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: HandlerNeedsCapability,
	}, {
		Name:       "moving a stack", // an older leader would give the move up, or leave its services without data behind
		Capability: StackMovesCapability,
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: HandlerNeedsCapability,
	}, {
		Name: "backups of data", Plural: true,
		RPCs: []RPC{
			{skep.DataBackups_ConfigureBackups_FullMethodName, Leader, access.Admins, Recorded},
			{skep.VolumeRestores_StartVolumeRestores_FullMethodName, Leader, access.Admins, Routine},
		},
		OpenRPCs: []RPC{
			{skep.DataBackups_ControlBackups_FullMethodName, Leader, access.Admins, Routine},
			{skep.DataBackups_GetBackupPlan_FullMethodName, Leader, access.Readers, Routine},
			{skep.DataBackups_ListBackups_FullMethodName, Read, access.Everyone, Routine},
			{skep.DataBackups_ListSnapshots_FullMethodName, Leader, access.Admins, Routine},
			{skep.VolumeRestores_PlanVolumeRestores_FullMethodName, Leader, access.Admins, Routine},
			{skep.VolumeRestores_ListVolumeRestores_FullMethodName, Leader, access.Admins, Routine},
			{skep.VolumeRestores_CancelVolumeRestore_FullMethodName, Leader, access.Admins, Routine},
		},
		Kinds:      []string{state.BackupKeysKind, state.BackupPlanKind, state.DataBackupKind, state.VolumeRestoreKind},
		Describe:   describeBackups,
		Because:    "Docker managers would reveal the repository's credentials and save nothing",
		Capability: "data-backups",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name: "choosing how data is backed up",
		Settings: []string{
			state.BackupLabel, state.BackupCommandLabel, state.BackupLoadLabel, state.BackupExcludeLabel, state.BackupPathsLabel, state.BackupPauseLabel,
		},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "a backup before a deploy", // an older leader would deploy without it
		RPCs: []RPC{
			{skep.UpdateBackups_CheckUpdateBackup_FullMethodName, Leader, access.Admins, Routine},
		},
		Requested: func(r proto.Message) bool {
			part, _ := r.(*skep.StackPart)
			return part.GetOptions().GetDeploy().GetBackup()
		},
		InUse:      hasUpdateBackups,
		Because:    "Docker managers save nothing",
		Capability: "update-backups",
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: NeedsCapability,
	}, {
		Name: "loading a dump or undoing a restore", // an older leader would continue either as a restore of files
		Requested: func(r proto.Message) bool {
			start, _ := r.(*skep.StartVolumeRestoresRequest)
			return slices.ContainsFunc(start.GetConfirmed(), func(r *skep.VolumeRestore) bool { return len(r.Loads) > 0 || r.Undoes != "" })
		},
		Because:    "Docker managers would not continue it",
		Capability: "load-and-undo",
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: NeedsCapability,
	}, {
		Name: "scheduled jobs", Plural: true,
		Settings:   []string{state.ScheduleLabel, state.ScheduleTimezoneLabel, state.ScheduleTimeoutLabel},
		Because:    "Docker managers would run them at every deployment",
		Capability: "schedules",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name: "the runs of scheduled jobs", Plural: true, // these exist only for a job with the label
		RPCs: []RPC{
			{skep.Schedules_ListSchedules_FullMethodName, Read, access.Everyone, Routine},
			{skep.Schedules_RunJob_FullMethodName, Leader, access.Deployers, Routine},
			{skep.Schedules_SuspendJob_FullMethodName, Leader, access.Deployers, Routine},
			{skep.JobRuns_StopRun_FullMethodName, Leader, access.Deployers, Routine},
		},
		Kinds: []string{state.JobScheduleKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:     "restart backoff",
		Settings: []string{state.BackoffLabel},
		Labels:   []string{state.TriesLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "first start of a database",
		Labels: []string{state.FirstStartLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "crash loop detection",
		Labels: []string{state.CrashesLabel, state.RoutineExitLabel, state.RoutineCountLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "time for a database to recover",
		Labels: []string{state.CheckRetriesLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "the host name of a replica with data",
		Labels: []string{state.HostNameLabel},
		Kinds:  []string{state.HostNameKind},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:  "keeping a restored image from newer data",
		Kinds: []string{state.RestoredImageKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "resolving a replica's own names",
		Labels: []string{state.OwnNamesLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "task order",
		Labels: []string{state.OrderLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:     "update tracking",
		Settings: []string{state.UpdateDeadlineLabel},
		Labels:   []string{state.RanLabel, state.ReplacesLabel, state.OutgoingLabel, state.StagedForLabel, state.ReattemptLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "keeping a port open while its target changes",
		Labels: []string{state.MissedPortsLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "waiting until a task is ready",
		Labels: []string{state.ListensLabel, state.WaitLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "guarding the containers of ended tasks",
		Labels: []string{state.EndedContainerLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "the default update order",
		Labels: []string{state.DefaultOrderLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "doing without IPVS",
		Labels: []string{state.SuppliedDNSRRLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:   "trying a cancelled task again",
		Labels: []string{state.RetryLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "stop reasons", Plural: true,
		Labels: []string{state.StoppedLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:     "the stop delay",
		Settings: []string{state.StopDelayLabel},
		Labels:   []string{state.WithdrawnLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:       "asking proxies for their routes",
		Labels:     []string{state.RouteCheckLabel},
		Capability: RouteMarkersCapability,
		Trial:      AllowedInTrial, Revert: IgnoredByDocker, Older: HandlerNeedsCapability,
	}, {
		Name:     "keeping tasks on a disconnected node",
		Settings: []string{state.DisconnectGraceLabel},
		Labels:   []string{state.DisconnectedLabel, state.ReconnectedLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "moving tasks",
		RPCs: []RPC{
			{skep.Maintenance_ListMoves_FullMethodName, Read, access.Readers, Routine},
		},
		Settings: []string{state.MinAvailableLabel, state.MoveDeadlineLabel},
		Labels:   []string{state.MoveLabel, state.MoveCancelledLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "registry logins", Plural: true,
		RPCs: []RPC{
			{skep.Registries_Login_FullMethodName, Leader, access.Admins, Routine},
		},
		OpenRPCs: []RPC{
			{skep.Registries_Logout_FullMethodName, Leader, access.Admins, Routine},
			{skep.Registries_ListLogins_FullMethodName, Read, access.Readers, Routine},
		},
		Kinds:      []string{state.RegistryLoginKind},
		Describe:   describeLogin,
		Because:    "Docker managers would reveal them and not use them",
		Capability: "registry-logins",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name: "notifications", Plural: true,
		RPCs: []RPC{
			{skep.Notifications_AddReceiver_FullMethodName, Leader, access.Admins, Routine},
			{skep.Notifications_TestReceiver_FullMethodName, Leader, access.Admins, Recorded},
		},
		OpenRPCs: []RPC{
			{skep.Notifications_RemoveReceiver_FullMethodName, Leader, access.Admins, Routine},
			{skep.Notifications_ListReceivers_FullMethodName, Leader, access.Admins, Routine},
		},
		Kinds:      []string{state.ReceiverKind},
		Describe:   describeReceiver,
		Because:    "Docker managers would reveal their URLs and send nothing",
		Capability: "notifications",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name: "the formats for Discord and Gotify", Plural: true, // an older leader would send JSON
		Requested: func(r proto.Message) bool {
			add, _ := r.(*skep.AddReceiverRequest)
			return add.GetFormat() == skep.Receiver_DISCORD || add.GetFormat() == skep.Receiver_GOTIFY
		},
		Because:    "Docker managers send nothing",
		Capability: "discord-and-gotify",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name:  "the silence of a drained node",
		Kinds: []string{state.DrainSilenceKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "shipped images", Plural: true,
		RPCs: []RPC{
			{skep.Images_ListImageNodes_FullMethodName, Read, access.Deployers, Routine},
			{skep.Images_FindImage_FullMethodName, Leader, access.Deployers, Routine},
			{skep.Images_UploadLayer_FullMethodName, Leader, access.Deployers, Routine},
			{skep.Images_CommitImage_FullMethodName, Leader, access.Deployers, Routine},
		},
		OpenRPCs: []RPC{
			{skep.Images_ListImages_FullMethodName, Read, access.Everyone, Routine},
			{skep.ImageLayers_PullBlob_FullMethodName, Local, access.Admins, Routine},
			{skep.ImageLayers_ReadLayer_FullMethodName, Local, access.Admins, Recorded},
			{skep.ImageLayers_HoldLayers_FullMethodName, Local, access.Admins, Recorded},
			{skep.ImageLayers_ListLayers_FullMethodName, Local, access.Admins, Recorded},
		},
		Kinds:      []string{state.ShippedImageKind},
		Describe:   func(*api.Resource) string { return "" },
		Stored:     shippedServices,
		Because:    "Docker managers cannot serve them to the nodes",
		Capability: ImagesCapability,
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: HandlerNeedsCapability,
	}, {
		Name:     "the quota of shipped images",
		Settings: []string{state.ImageQuotaLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "image lookups", Plural: true,
		RPCs: []RPC{
			{skep.Registries_ResolveImage_FullMethodName, Read, access.Deployers, Routine},
			{skep.ImageUpdates_ListImageUpdates_FullMethodName, Read, access.Everyone, Routine},
		},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "stacks", Plural: true,
		RPCs: []RPC{
			// A plan would tell a reader whether it guessed a secret.
			{skep.Stacks_Plan_FullMethodName, Read, access.Deployers, Routine},
			{skep.Stacks_Apply_FullMethodName, Leader, access.Deployers, Routine},
			{skep.Preparations_PullImages_FullMethodName, Leader, access.Deployers, Routine},
			{skep.Preparations_ListComposeImages_FullMethodName, Read, access.Deployers, Routine},
			{skep.ImageHistory_GetImageHistory_FullMethodName, Leader, access.Deployers, Routine},
			{skep.Previews_PreviewUpdate_FullMethodName, Read, access.Deployers, Routine},
		},
		Labels: []string{state.VersionOfLabel, state.ComposeLabel, state.SentPathsLabel, state.ContainerNameLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "stack history",
		RPCs: []RPC{
			{skep.StackHistory_ListRevisions_FullMethodName, Read, access.Everyone, Routine},
			{skep.StackHistory_DiffRevision_FullMethodName, Read, access.Everyone, Routine},
			// An older leader would run the jobs of a rollback.
			{skep.StackHistory_ReadRevision_FullMethodName, Leader, access.Deployers, Routine},
			{skep.StackHistory_FinishRevision_FullMethodName, Leader, access.Deployers, Routine},
			{skep.StackHistory_RemoveRevisions_FullMethodName, Leader, access.Deployers, Routine},
		},
		Kinds: []string{state.StackHistoryKind, state.StackContentKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "the runs of a stack's job", Plural: true, // a record that another leader has left stale is derived again
		Kinds: []string{state.StackJobKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:  "the record of a project's mounts", // what another leader has not recorded is derived from specs and claims
		Kinds: []string{state.ServiceMountsKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:  "the machines of projects", // a running task corrects what another leader has left stale
		Kinds: []string{state.ProjectMachinesKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "choosing the machine of a project", // an older leader would spread its services
		Requested: func(r proto.Message) bool {
			part, _ := r.(*skep.StackPart)
			return part.GetOptions().GetNodeId() != ""
		},
		Because:    "Docker managers would spread its services",
		Capability: "project-machines",
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: NeedsCapability,
	}, {
		Name: "the records of deploys", Plural: true,
		RPCs: []RPC{
			{skep.Deploys_ListDeploys_FullMethodName, Leader, access.Deployers, Routine},
			{skep.Deploys_CancelDeploy_FullMethodName, Leader, access.Deployers, Recorded},
		},
		Kinds: []string{state.DeployKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "stopping, starting and restarting a stack", // the handler needs the capability of the next row
		RPCs: []RPC{
			{skep.StackOperations_OperateStack_FullMethodName, Leader, access.Deployers, Recorded},
		},
		Because: "Docker managers would not continue it",
		Trial:   RefusedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "stopped stacks", Plural: true,
		Settings:   []string{state.StackStoppedLabel},
		Because:    "Docker managers would start them",
		Capability: StackOperationsCapability,
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name: "rolling a stack back with its data", // an older leader would exchange the data under the newer version
		RPCs: []RPC{
			{skep.DataRollbacks_PlanDataRollback_FullMethodName, Leader, access.Admins, Routine},
			{skep.DataRollbacks_StartDataRollback_FullMethodName, Leader, access.Admins, Recorded},
		},
		Kinds:      []string{state.DataRollbackKind},
		Because:    "Docker managers would not continue it",
		Capability: DataRollbacksCapability,
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: NeedsCapability,
	}, {
		Name: "deploys that the leader runs", Plural: true, // swarmctl runs a deploy that this row refuses
		Kinds:      []string{state.DeployFilesKind, state.DeployReturnKind},
		Describe:   func(*api.Resource) string { return "" },
		Stored:     runningDeploys,
		Because:    "Docker managers would reveal their secrets and not continue them",
		Capability: DeploysCapability,
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: HandlerNeedsCapability,
	}}
}

// operations returns the features with which operators inspect and maintain a swarm.
func operations() []Feature {
	return []Feature{{
		Name: "pausing and resuming updates",
		RPCs: []RPC{
			{skep.Rollout_Pause_FullMethodName, Leader, access.Deployers, Routine},
			{skep.Rollout_Resume_FullMethodName, Leader, access.Deployers, Routine},
		},
		Because: "Docker managers do not support it",
		Trial:   RefusedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "drain options, rebalancing and pruning", Plural: true,
		RPCs: []RPC{
			{skep.Maintenance_Drain_FullMethodName, Leader, access.Admins, Routine},
			{skep.Maintenance_Rebalance_FullMethodName, Leader, access.Admins, Routine},
			{skep.Maintenance_PruneNodes_FullMethodName, Leader, access.Admins, Routine},
		},
		Because: "Docker managers do not support them",
		Trial:   RefusedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "dashboard tokens", Plural: true,
		RPCs: []RPC{
			{skep.DashboardTokens_CreateToken_FullMethodName, Leader, access.Admins, Routine},
			{skep.DashboardTokens_RevokeToken_FullMethodName, Leader, access.Admins, Routine},
		},
		OpenRPCs: []RPC{
			{skep.DashboardTokens_ListTokens_FullMethodName, Read, access.Admins, Routine},
		},
		Kinds:   []string{state.DashboardTokenKind},
		Because: "Docker managers do not issue them",
		Trial:   RefusedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "the dashboard through swarmctl",
		RPCs: []RPC{
			{skep.DashboardPages_GetPage_FullMethodName, Local, access.Admins, Routine},
		},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "users", Plural: true,
		RPCs: []RPC{
			{skep.Users_CreateUser_FullMethodName, Leader, access.Admins, Routine},
		},
		OpenRPCs: []RPC{
			{skep.Users_RenewUser_FullMethodName, Leader, access.Admins, Routine},
			{skep.Users_UpdateUser_FullMethodName, Leader, access.Admins, Routine},
			{skep.Users_RemoveUser_FullMethodName, Leader, access.Admins, Routine},
			{skep.Users_ListUsers_FullMethodName, Read, access.Admins, Routine},
			{skep.Users_WhoAmI_FullMethodName, Read, access.Everyone, Routine},
			{skep.UserCertificates_RecordUse_FullMethodName, Leader, access.Admins, Recorded},
		},
		Kinds:      []string{state.UserKind, state.UserAuthorityKind},
		Describe:   describeUser,
		Because:    "Docker managers do not check their rights",
		Capability: "users",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name:  "remembering volume definitions",
		Kinds: []string{state.VolumeDefinitionKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "the audit log",
		RPCs: []RPC{
			{skep.Audit_ListEntries_FullMethodName, Read, access.Admins, Routine},
			{skep.Audit_RecordEntry_FullMethodName, Leader, access.Admins, Recorded},
		},
		Kinds: []string{state.AuditKind, state.AuditDenialKind, state.AuditAccessKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "the health report",
		RPCs: []RPC{
			{skep.Insight_ClusterHealth_FullMethodName, Leader, access.Readers, Routine},
		},
		OpenRPCs: []RPC{
			{skep.Disk_Status_FullMethodName, Local, access.Admins, Recorded},
		},
		Because: "Docker managers do not provide it",
		Trial:   RefusedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "explanations and events", Plural: true,
		RPCs: []RPC{
			{skep.Insight_ExplainTask_FullMethodName, Read, access.Everyone, Routine},
			{skep.Insight_ExplainService_FullMethodName, Read, access.Everyone, Routine},
			{skep.Insight_Addresses_FullMethodName, Read, access.Readers, Routine},
			{skep.ServiceInsight_Convergence_FullMethodName, Read, access.Everyone, Routine},
			{skep.Events_Stream_FullMethodName, Read, access.Everyone, Routine},
		},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "exec, port forwarding and stats", Plural: true,
		RPCs: []RPC{
			{skep.Tunnel_Exec_FullMethodName, Read, access.Executors, Routine},
			{skep.Tunnel_Forward_FullMethodName, Read, access.Executors, Routine},
			{skep.Tunnel_Stats_FullMethodName, Read, access.Everyone, Routine},
		},
		OpenRPCs: []RPC{
			{skep.NodeLink_Listen_FullMethodName, Leader, access.Admins, Recorded},
			{skep.NodeLink_Invite_FullMethodName, Leader, access.Admins, Recorded},
			{skep.NodeLink_Attach_FullMethodName, Local, access.Admins, Recorded},
		},
		Because: "Docker managers cannot reach into tasks",
		Trial:   RefusedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "one-off tasks", Plural: true,
		RPCs: []RPC{
			{skep.OneOff_Run_FullMethodName, Leader, access.Executors, Routine},
			{skep.HeldJobs_CreateHeldJob_FullMethodName, Leader, access.Executors, Routine},
			{skep.HeldJobs_StartHeldJob_FullMethodName, Leader, access.Executors, Routine},
			{skep.JobStreams_Attach_FullMethodName, Read, access.Executors, Routine},
		},
		Labels:  []string{state.OneOffLabel, state.HeldLabel}, // a caller notices if an older leader starts a held task
		Because: "Docker managers do not clean up after them",
		Trial:   RefusedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "image pruning",
		RPCs: []RPC{
			{skep.EngineDisks_ListDisks_FullMethodName, Read, access.Readers, Routine},
			{skep.EngineDisks_PruneImages_FullMethodName, Leader, access.Admins, Routine},
		},
		Settings: []string{state.ImagePruneLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "network checks", Plural: true,
		RPCs: []RPC{
			{skep.NetworkChecks_CheckNetwork_FullMethodName, Leader, access.Readers, Routine},
		},
		Kinds: []string{state.NetworkFindingsKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "site checks", Plural: true,
		RPCs: []RPC{
			{skep.SiteChecks_CheckSites_FullMethodName, Leader, access.Deployers, Routine},
		},
		Settings: []string{state.SiteCheckLabel},
		Kinds:    []string{state.SiteFindingsKind},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:      "a page for the site check", // an older leader would refuse every update of the service
		Requested: func(r proto.Message) bool { return state.SiteCheckPath(serviceSpecOf(r)) != "" },
		InUse: func(s *store.Snapshot) bool {
			return slices.ContainsFunc(slices.Collect(s.Services.All()), func(v *api.Service) bool { return state.SiteCheckPath(v.Spec) != "" })
		},
		Because:    "Docker managers check no sites",
		Capability: "site-check-pages",
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: NeedsCapability,
	}, {
		Name: "the firewall", // it filters nothing while the swarm has an older manager, or one of Docker
		RPCs: []RPC{
			{skep.HostNetworks_SyncHost_FullMethodName, Leader, access.Admins, Recorded},
			{skep.HostNetworks_AwaitFirewalls_FullMethodName, Leader, access.Admins, Routine},
		},
		Settings: []string{state.FirewallLabel},
		Kinds:    []string{state.HostNetworkKind},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:     "the default MTU",
		Settings: []string{state.DefaultMTULabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "backups", Plural: true,
		RPCs: []RPC{
			{skep.Backup_CreateBackup_FullMethodName, Read, access.Admins, Recorded},
		},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}}
}

// membership returns the features that make machines part of a swarm.
func membership() []Feature {
	return []Feature{{
		Name: "pairing",
		RPCs: []RPC{
			{skep.Pairing_EngineToken_FullMethodName, Leader, access.Admins, Recorded},
			{skep.Pairing_Pair_FullMethodName, Leader, access.Admins, Recorded},
		},
		OpenRPCs: []RPC{
			{skep.Pairing_Unpair_FullMethodName, Leader, access.Admins, Recorded},
			{skep.Pairing_ReportEngine_FullMethodName, Leader, access.Admins, Recorded},
			{skep.EngineStops_AnnounceEngineStop_FullMethodName, Leader, access.Admins, Recorded},
		},
		Because: "Docker managers do not support it",
		Labels: []string{
			state.PairEngineLabel, state.PairProblemLabel, state.PairSwarmdLabel, state.PairManagerLabel,
			state.PairHeldLabel, state.PairEngineSocketLabel, state.PairAPISocketLabel, state.PairAPISocketIDLabel,
			state.PairMismatchLabel, state.PairReadSocketLabel, state.PairReadSocketIDLabel, state.PairImagesLabel,
			state.PairLoopbackLabel, state.PairNoImagesLabel, state.PairCopiesLabel, state.PairOpenPortsLabel,
			state.PairOnlyManagerLabel,
			state.PairStoppingLabel, state.PairNeedsMetLabel, state.PairNeedsMissingLabel,
		},
		Capability: PairingCapability,
		Trial:      RefusedInTrial, Revert: ConvertedOnRevert, Older: HandlerNeedsCapability,
	}, {
		Name:       "the read-only Docker socket",
		Settings:   []string{state.DockerAPILabel},
		Labels:     []string{state.ReadSocketLabel},
		Because:    "Docker managers would mount the engine's own socket",
		Capability: "read-socket",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name: "loopback ports", Plural: true,
		Labels:    []string{state.LoopbackPortsLabel},
		Requested: func(r proto.Message) bool { return hasLoopbackPorts(serviceSpecOf(r)) },
		Stored:    loopbackServices,
		Because:   "only a paired swarmd serves them",
		Trial:     RefusedInTrial, Revert: BlocksRevert, Older: SafeWithOlder,
	}, {
		Name: "devices and other host settings", Plural: true,
		Labels:     []string{state.HostSettingsLabel},
		Requested:  func(r proto.Message) bool { return state.HasHostSettings(serviceSpecOf(r).GetTask()) },
		Stored:     hostSettingsServices,
		InUse:      func(s *store.Snapshot) bool { return len(hostSettingsServices(s)) > 0 },
		Because:    "Docker managers cannot start such a service",
		Capability: "host-settings",
		Trial:      RefusedInTrial, Revert: BlocksRevert, Older: NeedsCapability,
	}, {
		Name: "local networks", Plural: true,
		OpenRPCs: []RPC{
			{skep.LocalNetworks_ListLocalNetworks_FullMethodName, Leader, access.Admins, Routine},
			{skep.LocalNetworks_RemoveLocalNetworks_FullMethodName, Leader, access.Admins, Recorded},
		},
		Requested:  func(r proto.Message) bool { return len(state.LocalNetworksOf(serviceSpecOf(r).GetTask())) > 0 },
		InUse:      usesLocalNetworks,
		Because:    "Docker managers cannot start such a service",
		Capability: "local-networks",
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: NeedsCapability, // the previous row blocks a revert
	}, {
		Name:       state.UnconfinedPathsOption,
		Requested:  func(r proto.Message) bool { return state.HostSettingsOf(serviceSpecOf(r).GetTask()).UnconfinedPaths },
		InUse:      usesUnconfinedPaths,
		Because:    "Docker managers cannot start such a service",
		Capability: "unconfined-paths",
		Trial:      RefusedInTrial, Revert: IgnoredByDocker, Older: NeedsCapability, // as a host setting, it blocks a revert
	}, {
		Name:   "the start of a task with host settings", // these exist only for a service with them
		Labels: []string{state.HostAppliedLabel, state.NetworkOwnerLabel, state.AttachedForLabel},
		Trial:  AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name:     "choosing whether loopback ports are served",
		Settings: []string{state.LoopbackLabel},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "swarmd nodes", Plural: true,
		RPCs: []RPC{
			{skep.Local_Status_FullMethodName, Local, access.Everyone, Routine},
			{skep.Local_Unlock_FullMethodName, Local, access.Admins, Recorded},
			{skep.Local_Leave_FullMethodName, Local, access.Admins, Recorded},
			{skep.Recovery_Renew_FullMethodName, Leader, access.Admins, Recorded},
		},
		Stored: nodesWithoutEngine,
		Trial:  AllowedInTrial, Revert: BlocksRevert, Older: SafeWithOlder,
	}, {
		Name:  "remembering removed nodes",
		Kinds: []string{state.RemovedNodeKind},
		Trial: AllowedInTrial, Revert: ConvertedOnRevert, Older: SafeWithOlder,
	}, {
		Name:     "overlay encryption",
		Settings: []string{state.EncryptionLabel},
		Kinds:    []string{state.NetworkKeysKind},
		Trial:    AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "replication",
		RPCs: []RPC{
			{skep.Replication_Messages_FullMethodName, Local, access.Admins, Recorded},
			{skep.Replication_Snapshot_FullMethodName, Local, access.Admins, Recorded},
		},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}, {
		Name: "takeover",
		RPCs: []RPC{
			{skep.Takeover_Status_FullMethodName, Local, access.Readers, Routine},
			{skep.Takeover_Finish_FullMethodName, Local, access.Admins, Recorded},
			{skep.Takeover_Revert_FullMethodName, Local, access.Admins, Recorded},
			{skep.Takeover_Describe_FullMethodName, Local, access.Admins, Recorded},
			{skep.Takeover_Yield_FullMethodName, Local, access.Admins, Recorded},
		},
		Kinds: []string{state.TakeoverKind},
		Trial: AllowedInTrial, Revert: IgnoredByDocker, Older: SafeWithOlder,
	}}
}
