package guard

import (
	"skep/api"
	"skep/api/skep"
	"skep/internal/access"
)

// audienceOf returns who may call a method. The other steps of the guard then confine the deploy role
// to its stacks, so a method may be opened to it if its request names a stack or an object's ID in the
// usual field, and its response holds nothing of other stacks but objects or entries with a service ID.
func audienceOf(method string) access.Audience {
	switch method {
	case api.Control_GetNode_FullMethodName,
		api.Control_ListNodes_FullMethodName,
		api.Control_GetTask_FullMethodName,
		api.Control_ListTasks_FullMethodName,
		api.Control_GetService_FullMethodName,
		api.Control_ListServices_FullMethodName,
		api.Control_ListServiceStatuses_FullMethodName,
		api.Control_GetNetwork_FullMethodName,
		api.Control_ListNetworks_FullMethodName,
		api.Control_GetCluster_FullMethodName,
		api.Control_ListClusters_FullMethodName,
		api.Control_GetSecret_FullMethodName,
		api.Control_ListSecrets_FullMethodName,
		api.Control_GetConfig_FullMethodName,
		api.Control_ListConfigs_FullMethodName,
		api.Control_GetVolume_FullMethodName,
		api.Control_ListVolumes_FullMethodName,
		api.CA_GetRootCACertificate_FullMethodName,
		api.Health_Check_FullMethodName,
		api.Logs_SubscribeLogs_FullMethodName,
		api.Watch_Watch_FullMethodName,
		skep.Events_Stream_FullMethodName,
		skep.Insight_ExplainService_FullMethodName,
		skep.Insight_ExplainTask_FullMethodName,
		skep.Local_Status_FullMethodName,
		skep.ServiceInsight_Convergence_FullMethodName,
		skep.StackHistory_DiffRevision_FullMethodName,
		skep.StackHistory_ListRevisions_FullMethodName,
		skep.Tunnel_Stats_FullMethodName,
		skep.Users_WhoAmI_FullMethodName,
		skep.VolumeClaims_ListClaims_FullMethodName:
		return access.Everyone
	case skep.Insight_Addresses_FullMethodName,
		skep.Insight_ClusterHealth_FullMethodName,
		skep.Maintenance_ListMoves_FullMethodName,
		skep.Registries_ListLogins_FullMethodName,
		skep.Takeover_Status_FullMethodName,
		skep.VolumeClaims_PreviewEviction_FullMethodName:
		return access.Readers
	case api.Control_CreateService_FullMethodName,
		api.Control_UpdateService_FullMethodName,
		api.Control_RemoveService_FullMethodName,
		api.Control_RemoveTask_FullMethodName,
		api.Control_CreateNetwork_FullMethodName,
		api.Control_RemoveNetwork_FullMethodName,
		api.Control_CreateSecret_FullMethodName,
		api.Control_UpdateSecret_FullMethodName,
		api.Control_RemoveSecret_FullMethodName,
		api.Control_CreateConfig_FullMethodName,
		api.Control_UpdateConfig_FullMethodName,
		api.Control_RemoveConfig_FullMethodName,
		skep.Registries_ResolveImage_FullMethodName,
		skep.Rollout_Pause_FullMethodName,
		skep.Rollout_Resume_FullMethodName,
		skep.StackHistory_FinishRevision_FullMethodName,
		skep.StackHistory_ReadRevision_FullMethodName,
		skep.StackHistory_RemoveRevisions_FullMethodName,
		skep.Stacks_Apply_FullMethodName,
		skep.Stacks_Plan_FullMethodName: // a plan would tell a reader whether it guessed a secret
		return access.Deployers
	case skep.OneOff_Run_FullMethodName,
		skep.Tunnel_Exec_FullMethodName,
		skep.Tunnel_Forward_FullMethodName:
		return access.Executors
	case api.Control_UpdateNode_FullMethodName,
		api.Control_RemoveNode_FullMethodName,
		api.Control_UpdateCluster_FullMethodName,
		api.Control_GetExtension_FullMethodName,
		api.Control_CreateExtension_FullMethodName,
		api.Control_RemoveExtension_FullMethodName,
		api.Control_GetResource_FullMethodName,
		api.Control_ListResources_FullMethodName,
		api.Control_CreateResource_FullMethodName,
		api.Control_UpdateResource_FullMethodName,
		api.Control_RemoveResource_FullMethodName,
		api.Control_CreateVolume_FullMethodName,
		api.Control_UpdateVolume_FullMethodName,
		api.Control_RemoveVolume_FullMethodName,
		api.CA_GetUnlockKey_FullMethodName,
		skep.Audit_ListEntries_FullMethodName,
		skep.Backup_CreateBackup_FullMethodName,
		skep.DashboardTokens_CreateToken_FullMethodName,
		skep.DashboardTokens_ListTokens_FullMethodName,
		skep.DashboardTokens_RevokeToken_FullMethodName,
		skep.Local_Leave_FullMethodName,
		skep.Local_Unlock_FullMethodName,
		skep.Maintenance_Drain_FullMethodName,
		skep.Maintenance_PruneNodes_FullMethodName,
		skep.Maintenance_Rebalance_FullMethodName,
		skep.Registries_Login_FullMethodName,
		skep.Registries_Logout_FullMethodName,
		skep.Takeover_Finish_FullMethodName,
		skep.Takeover_Revert_FullMethodName,
		skep.Users_CreateUser_FullMethodName,
		skep.Users_ListUsers_FullMethodName,
		skep.Users_RemoveUser_FullMethodName,
		skep.Users_RenewUser_FullMethodName,
		skep.Users_UpdateUser_FullMethodName,
		skep.VolumeClaims_ReleaseClaims_FullMethodName:
		return access.Admins
	// The methods that nodes call. An admin acts as the manager that it is connected to.
	case api.Dispatcher_Session_FullMethodName,
		api.Dispatcher_Heartbeat_FullMethodName,
		api.Dispatcher_UpdateTaskStatus_FullMethodName,
		api.Dispatcher_UpdateVolumeStatus_FullMethodName,
		api.Dispatcher_Tasks_FullMethodName,
		api.Dispatcher_Assignments_FullMethodName,
		api.LogBroker_ListenSubscriptions_FullMethodName,
		api.LogBroker_PublishLogs_FullMethodName,
		api.NodeCA_IssueNodeCertificate_FullMethodName,
		api.NodeCA_NodeCertificateStatus_FullMethodName,
		api.Raft_ProcessRaftMessage_FullMethodName,
		api.Raft_StreamRaftMessage_FullMethodName,
		api.Raft_ResolveAddress_FullMethodName,
		api.RaftMembership_Join_FullMethodName,
		api.RaftMembership_Leave_FullMethodName,
		api.ResourceAllocator_AttachNetwork_FullMethodName,
		api.ResourceAllocator_DetachNetwork_FullMethodName,
		skep.Audit_RecordEntry_FullMethodName,
		skep.Disk_Status_FullMethodName,
		skep.NodeLink_Attach_FullMethodName,
		skep.NodeLink_Invite_FullMethodName,
		skep.NodeLink_Listen_FullMethodName,
		skep.Pairing_EngineToken_FullMethodName,
		skep.Pairing_Pair_FullMethodName,
		skep.Pairing_ReportEngine_FullMethodName,
		skep.Pairing_Unpair_FullMethodName,
		skep.Recovery_Renew_FullMethodName,
		skep.Replication_Messages_FullMethodName,
		skep.Replication_Snapshot_FullMethodName,
		skep.Takeover_Describe_FullMethodName,
		skep.Takeover_Yield_FullMethodName:
		return access.Admins
	}
	return access.Unlisted
}
