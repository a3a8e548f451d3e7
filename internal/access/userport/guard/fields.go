package guard

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/internal/data/imagevolume"
	"skep/internal/state"
)

// allowedFields lists the fields of a message that the deploy role may set. The checks in spec.go
// restrict the values of some.
func allowedFields(message protoreflect.Name) string {
	switch message {
	case "ServiceSpec":
		return "annotations task replicated global replicated_job global_job update rollback networks endpoint"
	case "Annotations":
		return "name labels indices"
	case "IndexEntry":
		return "key val"
	case "ReplicatedService":
		return "replicas"
	case "ReplicatedJob":
		return "max_concurrent total_completions"
	case "UpdateConfig":
		return "parallelism delay failure_action monitor max_failure_ratio order"
	case "EndpointSpec":
		return "mode ports"
	case "PortConfig":
		return "name protocol target_port published_port publish_mode"
	case "NetworkAttachmentConfig":
		return "target aliases"
	case "TaskSpec":
		return "container resources restart placement log_driver networks force_update"
	case "ResourceRequirements":
		return "limits reservations swap_bytes memory_swappiness"
	case "Resources":
		return "nano_cpus memory_bytes"
	case "RestartPolicy":
		return "condition delay max_attempts window"
	case "Placement":
		return "constraints preferences platforms max_replicas"
	case "PlacementPreference":
		return "spread"
	case "SpreadOver":
		return "spread_descriptor"
	case "Platform":
		return "architecture os"
	case "ContainerSpec":
		return "image labels command args hostname env dir user groups privileges init tty open_stdin read_only " +
			"stop_signal mounts stop_grace_period pull_options secrets configs hosts dns_config healthcheck " +
			"isolation pidsLimit capability_add capability_drop ulimits oom_score_adj"
	case "Privileges": // with only default values in the last four
		return "no_new_privileges credential_spec selinux_context seccomp apparmor"
	case "Mount":
		return "type source target readonly consistency bind_options volume_options tmpfs_options"
	case "BindOptions":
		return "nonrecursive createmountpoint readonlyforcerecursive"
	case "VolumeOptions":
		return "nocopy labels driver_config subpath"
	case "TmpfsOptions":
		return "size_bytes mode options"
	case "PullOptions":
		return "registry_auth"
	case "SecretReference":
		return "secret_id secret_name file"
	case "ConfigReference":
		return "config_id config_name file"
	case "FileTarget":
		return "name uid gid mode"
	case "DNSConfig":
		return "nameservers search options"
	case "HealthConfig":
		return "test interval timeout retries start_period start_interval"
	case "Ulimit":
		return "name soft hard"
	case "NetworkSpec":
		return "annotations driver_config ipv6_enabled internal ipam attachable"
	case "IPAMOptions":
		return "driver configs"
	case "IPAMConfig":
		return "family subnet range gateway reserved"
	case "SecretSpec", "ConfigSpec":
		return "annotations data templating"
	case "Driver":
		return "name options"
	case "Duration":
		return "seconds nanos"
	case "BoolValue", "Int64Value":
		return "value"
	}
	return ""
}

func allowed(field protoreflect.FieldDescriptor) bool {
	return slices.Contains(strings.Fields(allowedFields(field.Parent().Name())), string(field.Name()))
}

// whyRefused says why no grant allows a field, or returns "" if the field has no rule.
func whyRefused(field protoreflect.FieldDescriptor) string {
	switch string(field.Parent().Name() + "." + field.Name()) {
	case "TaskSpec.generic", "TaskSpec.attachment", "TaskSpec.resource_references":
		return "is not for containers, and only those are isolated"
	case "ContainerSpec.sysctls", "SeccompOpts.mode", "SeccompOpts.profile",
		"AppArmorOpts.mode", "SELinuxContext.disable", "SELinuxContext.user", "SELinuxContext.role",
		"SELinuxContext.type", "SELinuxContext.level", "NetworkAttachmentConfig.driver_attachment_opts":
		return "weakens the container's isolation"
	case "CredentialSpec.file", "CredentialSpec.registry", "CredentialSpec.config", "ConfigReference.runtime":
		return "uses the host's credentials"
	case "BindOptions.propagation", "BindOptions.readonlynonrecursive":
		return "exposes other mounts of the host"
	case "Resources.generic":
		return "uses the host's devices"
	case "NetworkAttachmentConfig.addresses":
		return "could take the address of another service"
	case "NetworkSpec.ingress", "NetworkSpec.network":
		return "reaches the host's network"
	case "SecretSpec.driver":
		return "could fetch the secrets of other stacks"
	}
	return ""
}

// allowedLabel reports whether the deploy role may set a label of Skep's.
func allowedLabel(key string) bool {
	switch key {
	case state.BackoffLabel, state.ComposeLabel, state.StackStoppedLabel, state.DisconnectGraceLabel, state.EncryptionLabel,
		state.LocalDataLabel, state.MinAvailableLabel, state.MoveDeadlineLabel, state.OneOffLabel, state.HeldLabel,
		state.ScheduleLabel, state.ScheduleTimeoutLabel, state.ScheduleTimezoneLabel, state.SiteCheckLabel, state.DefaultOrderLabel,
		state.SuppliedDNSRRLabel, state.NoRestartLabel,
		state.DefaultPortsLabel, state.NamesIngressLabel,
		state.BackupLabel, state.BackupCommandLabel, state.BackupLoadLabel, state.BackupExcludeLabel, state.BackupPathsLabel, state.BackupPauseLabel,
		state.StopDelayLabel, state.StrategyLabel, state.UpdateDeadlineLabel, state.LoopbackLabel, state.SentPathsLabel,
		state.ContainerNameLabel, imagevolume.CarriedLabel, imagevolume.CodeLabel:
		return true
	case state.LimitsLabel: // see checkWeights
		return true
	case state.DockerAPILabel, state.ReadSocketLabel, state.VersionOfLabel, state.LoopbackPortsLabel: // see specCheck.labels
		return true
	}
	return false
}
