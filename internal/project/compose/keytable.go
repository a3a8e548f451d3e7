package compose

// Warnings that stack files have too.
const (
	notSupported   = "not supported in a stack"
	useResources   = "use deploy.resources"
	lostLinkedName = "the linked name is lost; put both containers on a network other than the default bridge, and use the container's name"
	declareVolume  = "declare the volume under the top-level volumes key and mount it in each service"
)

// keyTable gives each key of the Compose Specification its fate in a project. Tests compare it with compose-go's schema,
// and with the table in docs/reference/compose.md.
//
// The translation first takes the values that it can apply, such as "pid: host", or an ipv4_address on a local network.
// The table decides on those that are left. A key that is not applied needs no rows for the keys below it.
func keyTable() []keyRow {
	const (
		service    = "services.*"
		attachment = service + ".networks.*"
		mount      = service + ".volumes.[]"
		build      = service + ".build"
		deploy     = service + ".deploy"
		network    = "networks.*"

		fileKeys   = "source target uid gid mode"
		updateKeys = "parallelism delay failure_action monitor max_failure_ratio order"
		deviceKeys = "capabilities count device_ids driver options"
		objectKeys = "name labels external external.name"

		namespaces = "a service can share this namespace only with the host"
	)
	return []keyRow{
		// The top level
		{keys: "name include services networks volumes secrets configs", fate: applied},
		{in: "include.[]", keys: "path env_file project_directory", fate: applied},
		{keys: "version models", fate: noEffect}, // a service that uses a model is refused
		{keys: "jobs", fate: refused, refusal: "a stack has no triggered jobs", warning: "a stack has no triggered jobs", instead: replaceJobs},

		// What a service runs
		{in: service, keys: "image entrypoint command working_dir user group_add init tty stdin_open", fate: applied},
		{in: service, keys: "environment env_file labels label_file profiles restart scale stop_signal stop_grace_period", fate: applied},
		{in: service, keys: "extends extends.service extends.file logging logging.driver logging.options", fate: applied},
		{in: service, keys: "depends_on healthcheck secrets configs", fate: applied},
		{in: service + ".env_file.[]", keys: "path format required", fate: applied},
		{in: service + ".depends_on.*", keys: "condition required restart", fate: applied},
		{in: service + ".healthcheck", keys: "test disable interval timeout retries start_period start_interval", fate: applied},
		{in: service + ".secrets.[]", keys: fileKeys, fate: applied},
		{in: service + ".configs.[]", keys: fileKeys, fate: applied},
		{in: service, keys: "develop attach", fate: noEffect},
		{in: service, keys: "pull_policy pull_refresh_after annotations", fate: differs},
		{in: service, keys: "platform", fate: differs}, // translatePlatform words the note
		{in: service, keys: "pre_start", fate: refused, refusal: "a swarm runs no hooks", instead: replacePreStart},
		{in: service, keys: "post_start", fate: refused, refusal: "a swarm runs no hooks, and has no equivalent of this one, " +
			"but the entrypoint can run the command, or a one-shot service if it only prepares a volume"},
		{in: service, keys: "pre_stop", fate: refused, refusal: "a swarm runs no hooks, and has no equivalent of this one, " +
			"but the entrypoint can run the command when it gets the stop signal"},
		{in: service, keys: "provider", fate: refused, refusal: "a swarm has no providers"},
		{in: service, keys: "models", fate: refused, refusal: "a swarm runs no models"},

		// Its limits
		{in: service, keys: "cpus mem_limit mem_reservation pids_limit shm_size oom_score_adj", fate: applied},
		{in: service, keys: "ulimits ulimits.*.soft ulimits.*.hard", fate: applied},
		{in: service, keys: "cpu_shares cpu_quota cpu_period", fate: applied},
		{in: service, keys: "cpuset memswap_limit storage_opt oom_kill_disable", fate: applied},
		{in: service, keys: "blkio_config blkio_config.weight", fate: applied},
		{in: service + ".blkio_config", keys: "weight_device weight_device.[].path weight_device.[].weight", fate: applied},
		{in: service + ".blkio_config", keys: "device_read_bps device_read_bps.[].path device_read_bps.[].rate " +
			"device_write_bps device_write_bps.[].path device_write_bps.[].rate " +
			"device_read_iops device_read_iops.[].path device_read_iops.[].rate " +
			"device_write_iops device_write_iops.[].path device_write_iops.[].rate", fate: applied},
		{in: service, keys: "cpu_count cpu_percent", fate: differs, warning: useResources},
		{in: service, keys: "cpu_rt_period cpu_rt_runtime mem_swappiness cgroup_parent", fate: differs},

		// Its rights, devices and namespaces
		{in: service, keys: "privileged cap_add cap_drop security_opt read_only sysctls isolation", fate: applied},
		{in: service, keys: "credential_spec credential_spec.config credential_spec.file credential_spec.registry", fate: applied},
		{in: service, keys: "devices device_cgroup_rules gpus", fate: applied},
		{in: service + ".devices.[]", keys: "source target permissions", fate: applied},
		{in: service + ".gpus.[]", keys: deviceKeys, fate: applied},
		{in: service, keys: "runtime", fate: applied, byDefault: "runc"},
		{in: service, keys: "cgroup", fate: differs, warning: "the engine's default applies, which is private only with cgroup v2"},
		{in: service, keys: "umask domainname", fate: applied},
		{in: service, keys: "ipc", values: "service: container:", fate: refused, refusal: namespaces},
		{in: service, keys: "ipc", fate: differs, byDefault: "private"},
		{in: service, keys: "pid uts userns_mode", fate: refused, refusal: namespaces},
		{in: service, keys: "use_api_socket", fate: refused, refusal: "a service gets the Docker socket only from a bind mount"},

		// Its names, networks and ports
		{in: service, keys: "hostname dns dns_opt dns_search extra_hosts links network_mode networks expose ports", fate: applied},
		{in: service + ".ports.[]", keys: "target published protocol host_ip mode", fate: applied},
		{in: attachment, keys: "aliases driver_opts use_service_name_alias", fate: applied},
		{in: service + ".ports.[]", keys: "name app_protocol", fate: noEffect},
		{in: service, keys: "container_name", fate: differs}, // translateAttachments words the note
		{in: service, keys: "mac_address", fate: differs},
		{in: service, keys: "external_links", fate: differs, warning: lostLinkedName},
		{in: attachment, keys: "ipv4_address ipv6_address mac_address interface_name priority gw_priority link_local_ips", fate: differs},

		// Its mounts
		{in: service, keys: "volumes tmpfs", fate: applied},
		{in: mount, keys: "source target read_only consistency bind bind.propagation bind.create_host_path", fate: applied},
		{in: mount, keys: "volume volume.nocopy volume.subpath tmpfs tmpfs.size tmpfs.mode", fate: applied},
		{in: mount, keys: "type", values: "image", fate: refused, refusal: "a swarm cannot mount an image", warning: "a swarm cannot mount an image"},
		{in: mount, keys: "type image image.subpath", fate: applied}, // with another type, the options of an image are invalid
		{in: mount, keys: "bind.selinux", fate: differs},             // noteUnlabelledMounts words the note
		{in: mount, keys: "volume.labels", fate: differs},
		{in: mount, keys: "bind.recursive", values: "disabled readonly", fate: refused, sparesDeployed: true,
			refusal: "the service could get more access to the mounts below that path, because Skep does not apply this option"},
		{in: mount, keys: "bind.recursive", fate: differs, byDefault: "enabled"},
		{in: service, keys: "volumes_from", fate: refused, instead: replaceVolumesFrom,
			refusal: "services can share only named volumes and folders", warning: declareVolume},

		// build
		{in: service, keys: "build", fate: applied},
		{in: build, keys: "context additional_contexts dockerfile dockerfile_inline target args labels tags platforms", fate: applied},
		{in: build, keys: "pull no_cache no_cache_filter cache_from cache_to network extra_hosts shm_size privileged entitlements", fate: applied},
		{in: build, keys: "ssh secrets secrets.[].source secrets.[].target ulimits ulimits.*.soft ulimits.*.hard", fate: applied},
		{in: build, keys: "isolation secrets.[].uid secrets.[].gid secrets.[].mode", fate: noEffect}, // as under Compose on Linux
		{in: build, keys: "provenance sbom", fate: differs, byDefault: "false", warning: "a shipped image has no attestations"},

		// deploy
		{in: service, keys: "deploy", fate: applied},
		{in: deploy, keys: "mode replicas labels endpoint_mode update_config rollback_config restart_policy placement resources", fate: applied},
		{in: deploy + ".update_config", keys: updateKeys, fate: applied},
		{in: deploy + ".rollback_config", keys: updateKeys, fate: applied},
		{in: deploy + ".restart_policy", keys: "condition delay max_attempts window", fate: applied},
		{in: deploy + ".placement", keys: "constraints preferences preferences.[].spread max_replicas_per_node", fate: applied},
		{in: deploy + ".resources", keys: "limits limits.cpus limits.memory limits.pids reservations", fate: applied},
		{in: deploy + ".resources.reservations", keys: "cpus memory devices generic_resources", fate: applied},
		{in: deploy + ".resources.reservations.devices.[]", keys: deviceKeys, fate: applied},
		{in: deploy + ".resources.reservations.generic_resources.[]",
			keys: "discrete_resource_spec discrete_resource_spec.kind discrete_resource_spec.value", fate: applied},

		// Networks
		{in: network, keys: objectKeys + " driver driver_opts internal attachable ipam ipam.driver ipam.config ipam.config.[].subnet", fate: applied},
		{in: network + ".ipam", keys: "options config.[].gateway config.[].ip_range config.[].aux_addresses", fate: differs},
		{in: network, keys: "enable_ipv4", fate: differs, byDefault: "true"},
		{in: network, keys: "enable_ipv6", fate: differs, byDefault: "false"}, // warnOfOverlayLosses words the warning for a bridge

		// Volumes, secrets and configs
		{in: "volumes.*", keys: objectKeys + " driver driver_opts", fate: applied},
		{in: "secrets.*", keys: objectKeys + " file environment driver driver_opts template_driver", fate: applied},
		{in: "configs.*", keys: objectKeys + " file environment content template_driver", fate: applied},
	}
}
