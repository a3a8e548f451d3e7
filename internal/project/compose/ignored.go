package compose

import (
	"reflect"

	"github.com/docker/cli/cli/compose/types"
)

// This file drops what docker stack deploy drops from a stack file. For a project, see [keyTable].

// ignore removes a key that has no effect in a stack, and warns about it.
func (d *document) ignore(m mapping, parent, name string) {
	delete(m, name)
	if key := join(parent, name); !d.failed[key] {
		d.warnf(d.at(key), "ignored: %s", whyIgnored(key, name))
	}
}

// decodedButUnused reports whether Docker's loader has a field for a key that never reaches a spec.
func decodedButUnused(t reflect.Type, name string) bool {
	switch name {
	case "expose", "tmpfs":
		return t == reflect.TypeFor[types.ServiceConfig]()
	case "ipv4_address", "ipv6_address", "x-cluster-spec":
		return true
	}
	return false
}

func whyIgnored(key, name string) string {
	if key == "name" {
		return "a stack takes its name from the command line"
	}
	switch name {
	case "build":
		return "deploy with --compose to build it, or set image to what 'swarmctl image push' prints"
	case "container_name":
		return "a swarm names its containers; other services reach this one by its service name"
	case "external_links":
		return lostLinkedName
	case "expose", "links":
		return "services on the same network reach each other by name, on all ports"
	case "tmpfs", "shm_size":
		return "add an entry with type: tmpfs to volumes"
	case "cpus", "cpu_count", "cpu_percent", "cpu_period", "cpu_quota", "cpu_shares", "mem_limit", "mem_reservation", "pids_limit":
		return useResources
	case "selinux":
		return "if the machine uses SELinux, give the files the type container_file_t with chcon"
	case "scale":
		return "use deploy.replicas"
	case "volumes_from":
		return declareVolume
	case "x-cluster-spec":
		return "create the cluster volume with 'swarmctl volume create'"
	case "oom_score_adj", "group_add", "dns_opt", "security_opt":
		return "docker stack deploy does not apply it, so neither does Skep"
	}
	return notSupported
}
