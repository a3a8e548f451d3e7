package controlapi_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
	"skep/rpc"
)

// Parts of a valid service spec, one per line.
const (
	called = `
		annotations { name: "new" }
`
	runs = `
		task { container { image: "new" } }
`
	thrice = `
		replicated { replicas: 3 }
`
	good   = called + runs + thrice
	port80 = `
		endpoint { ports { target_port: 80 published_port: 80 } }
`
	host80 = `ports { target_port: 80 published_port: 80 publish_mode: HOST }`
	// ingress is a network that the small cluster does not have.
	ingress = `network id: "ingress" spec { annotations { name: "ingress" } ingress: true }`
)

// CreateService rejects an invalid spec with the code that clients expect and a message that names
// the problem. Cases are in validation order; only the first problem is reported.
func TestInvalidServiceIsRejected(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		spec  string // a valid spec plus overrides
		code  codes.Code
		words string
	}{
		// The name.
		{"no name", runs + thrice, codes.InvalidArgument, "annotations.name"},
		{"invalid name", `annotations { name: "a.b" }` + runs + thrice, codes.InvalidArgument, `name "a.b"`},
		{"a name of 64 characters", `annotations { name: "` + strings.Repeat("a", 64) + `" }` + runs + thrice, codes.InvalidArgument, "too long"},
		// Resources.
		{"CPU limit too low", good + `task { resources { limits { nano_cpus: 999999 } } }`, codes.InvalidArgument, "limits.nano_cpus"},
		{"memory limit too low", good + `task { resources { limits { memory_bytes: 4194303 } } }`, codes.InvalidArgument, "limits.memory_bytes"},
		{"CPU reservation too low", good + `task { resources { reservations { nano_cpus: -1 } } }`, codes.InvalidArgument, "reservations.nano_cpus"},
		{"memory reservation too low", good + `task { resources { reservations { memory_bytes: 1 } } }`, codes.InvalidArgument, "reservations.memory_bytes"},
		{"a resource by name", good + `task { resources { reservations { generic { named_resource_spec { kind: "gpu" value: "U1" } } } } }`, codes.InvalidArgument, "reservations.generic.0"},
		// Restarts.
		{"negative restart delay", good + `task { restart { delay { seconds: -1 } } }`, codes.InvalidArgument, "restart.delay"},
		{"negative restart window", good + `task { restart { window { nanos: -1 } } }`, codes.InvalidArgument, "restart.window"},
		{"invalid duration", good + `task { restart { delay { seconds: 1 nanos: -1 } } }`, codes.InvalidArgument, "restart.delay"},
		// Placement.
		{"a constraint without operator", good + `task { placement { constraints: "node.role" } }`, codes.InvalidArgument, `constraint "node.role"`},
		{"a constraint without value", good + `task { placement { constraints: "node.role==" } }`, codes.InvalidArgument, `constraint "node.role=="`},
		// Secrets and configs.
		{"a secret without ID", good + `task { container { secrets { secret_name: "db" file { name: "db" } } } }`, codes.InvalidArgument, "secret_id"},
		{"a secret without name", good + `task { container { secrets { secret_id: "secret" file { name: "db" } } } }`, codes.InvalidArgument, "secret_name"},
		{"secret without target", good + `task { container { secrets { secret_id: "secret" secret_name: "db" } } }`, codes.InvalidArgument, "has no target"},
		{"a secret in a file without name", good + `task { container { secrets { secret_id: "secret" secret_name: "db" file { } } } }`, codes.InvalidArgument, "file.name"},
		{"two secrets in one file", good + `task { container { secrets { secret_id: "secret" secret_name: "db" file { name: "x" } } secrets { secret_id: "spare" secret_name: "spare" file { name: "x" } } } }`, codes.InvalidArgument, `conflicting target: "x"`},
		{"a config without ID", good + `task { container { configs { config_name: "site" file { name: "x" } } } }`, codes.InvalidArgument, "config_id"},
		{"config without target", good + `task { container { configs { config_id: "config" config_name: "site" } } }`, codes.InvalidArgument, "has no target"},
		{"two configs in one file", good + `task { container { configs { config_id: "config" config_name: "site" file { name: "x" } } configs { config_id: "old-config" config_name: "old" file { name: "x" } } } }`, codes.InvalidArgument, `conflicting target: "x"`},
		{"credential spec without runtime config", good + `task { container { privileges { credential_spec { config: "config" } } } }`, codes.InvalidArgument, "credential_spec"},
		// The runtime.
		{"no runtime", called + thrice, codes.InvalidArgument, "no runtime"},
		{"the attachment runtime", called + thrice + `task { attachment { container_id: "c" } }`, codes.Unimplemented, "attachment"},
		{"a generic runtime of two letters", called + thrice + `task { generic { kind: "vm" payload { type_url: "x/y" value: "z" } } }`, codes.InvalidArgument, "generic.kind"},
		{"a generic runtime that is built in", called + thrice + `task { generic { kind: "CONTAINER" payload { type_url: "x/y" value: "z" } } }`, codes.InvalidArgument, "generic.kind"},
		{"a generic runtime without type", called + thrice + `task { generic { kind: "wasm" payload { value: "z" } } }`, codes.InvalidArgument, "generic.payload"},
		{"a generic runtime without value", called + thrice + `task { generic { kind: "wasm" payload { type_url: "x/y" } } }`, codes.InvalidArgument, "generic.payload"},
		{"no image", called + thrice + `task { container { } }`, codes.InvalidArgument, "container.image"},
		{"invalid image", called + thrice + `task { container { image: "A B" } }`, codes.InvalidArgument, "container.image"},
		{"duplicate mount target", good + `task { container { mounts { target: "/a" } mounts { target: "/a" } } }`, codes.InvalidArgument, "mounts.1"},
		{"a health check every nanosecond", good + `task { container { healthcheck { interval { nanos: 1 } } } }`, codes.InvalidArgument, "healthcheck.interval"},
		{"invalid health timeout", good + `task { container { healthcheck { timeout { nanos: 1 } } } }`, codes.InvalidArgument, "healthcheck.timeout"},
		{"start period too short", good + `task { container { healthcheck { start_period { nanos: 1 } } } }`, codes.InvalidArgument, "healthcheck.start_period"},
		{"start interval too short", good + `task { container { healthcheck { start_interval { nanos: 1 } } } }`, codes.InvalidArgument, "healthcheck.start_interval"},
		{"negative retries", good + `task { container { healthcheck { retries: -1 } } }`, codes.InvalidArgument, "healthcheck.retries"},
		// The mode.
		{"no mode", called + runs, codes.InvalidArgument, "no mode"},
		{"negative replicas", called + runs + `replicated { replicas: 18446744073709551615 }`, codes.InvalidArgument, "replicated.replicas is -1"},
		{"negative concurrency", called + runs + `replicated_job { max_concurrent: 18446744073709551615 }`, codes.InvalidArgument, "max_concurrent is -1"},
		{"negative completions", called + runs + `replicated_job { total_completions: 18446744073709551615 }`, codes.InvalidArgument, "total_completions is -1"},
		// Updates.
		{"job with update config", called + runs + `global_job { } update { }`, codes.InvalidArgument, "jobs may not have an update config"},
		{"negative update delay", good + `update { delay { seconds: -1 } }`, codes.InvalidArgument, "update.delay"},
		{"negative monitor period", good + `update { monitor { seconds: -1 } }`, codes.InvalidArgument, "update.monitor"},
		{"failure ratio above 1", good + `update { max_failure_ratio: 1.01 }`, codes.InvalidArgument, "update.max_failure_ratio"},
		{"rollback failure ratio above 1", good + `rollback { max_failure_ratio: -0.01 }`, codes.InvalidArgument, "rollback.max_failure_ratio"},
		// Ports.
		{"an ingress port without virtual address", good + port80 + `endpoint { mode: DNSRR }`, codes.InvalidArgument, "dnsrr"},
		{"a port published twice", good + `endpoint { ` + host80 + host80 + ` }`, codes.InvalidArgument, "published twice"},
		// Templates.
		{"unknown template field", good + `task { container { hostname: "{{.Node.Name}}" } }`, codes.InvalidArgument, "hostname"},
		// Checks against cluster state.
		{"tasks on the ingress network", good + `task { networks { target: "ingress" } }`, codes.InvalidArgument, `ingress network "ingress"`},
		{"ingress port conflicts with host port", good + `endpoint { ports { target_port: 80 published_port: 8080 } }`, codes.InvalidArgument, `port 8080:80/tcp is already in use by service "web"`},
		{"an ingress port without ingress network", good + port80, codes.FailedPrecondition, "no ingress network"},
		{"missing secret", good + `task { container { secrets { secret_id: "none" secret_name: "missing" file { name: "x" } } } }`, codes.InvalidArgument, `secrets not found: "missing"`},
		{"secret name mismatch", good + `task { container { secrets { secret_id: "secret" secret_name: "other" file { name: "x" } } } }`, codes.InvalidArgument, `secrets not found: "other"`},
		{"missing config", good + `task { container { configs { config_id: "none" config_name: "missing" file { name: "x" } } } }`, codes.InvalidArgument, `configs not found: "missing"`},
		{"a name that is taken", `annotations { name: "Web" }` + runs + thrice, codes.AlreadyExists, "name conflicts with an existing object"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			objects := cluster
			if strings.Contains(c.spec, `"ingress"`) {
				objects += ingress
			}
			wantRejected(t, objects, "CreateService", prototext.Format(&api.CreateServiceRequest{Spec: merged(t, &api.ServiceSpec{}, c.spec)}), c.code, c.words)
		})
	}
}

// A spec that no node satisfies is valid, because a suitable node may join. Insight explains why
// its tasks are pending.
func TestUnschedulableServiceIsAccepted(t *testing.T) {
	t.Parallel()
	for name, spec := range map[string]string{
		"nothing special":                     good,
		"missing node":                        good + `task { placement { constraints: "node.id==none" } }`,
		"a label that no node has":            good + `task { placement { constraints: "node.labels.none==x" } }`,
		"constraints that exclude each other": good + `task { placement { constraints: "node.role==manager" constraints: "node.role!=manager" } }`,
		"invalid spread descriptor":           good + `task { placement { preferences { spread { spread_descriptor: "node.labels.none" } } } }`,
		"more than any machine has":           good + `task { resources { reservations { nano_cpus: 1000000000000000 memory_bytes: 1000000000000000000 generic { discrete_resource_spec { kind: "none" value: 1 } } } } }`,
		"unknown platform":                    good + `task { placement { platforms { os: "none" architecture: "none" } } }`,
		"unknown label":                       good + `annotations { labels { key: "skep.none" value: "x" } }`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := newServer(newStore(t, cluster)).CreateService(t.Context(), &api.CreateServiceRequest{Spec: merged(t, &api.ServiceSpec{}, spec)}); err != nil {
				t.Error(err)
			}
		})
	}
}

// Validation of the other user-writable objects.
func TestInvalidRequestIsRejected(t *testing.T) {
	t.Parallel()
	const first = `{ index: 1 }`
	for _, c := range []struct {
		name, method, request string
		code                  codes.Code
		words                 string
	}{
		{"a service without spec", "CreateService", ``, codes.InvalidArgument, "spec is required"},
		{"an update without ID", "UpdateService", `spec { ` + good + ` }`, codes.InvalidArgument, "service ID is empty"},
		{"an update without version", "UpdateService", `service_id: "web" spec { ` + good + ` }`, codes.InvalidArgument, "no version"},
		{"service rename", "UpdateService", `service_id: "web" service_version ` + first + ` spec { ` + good + ` }`, codes.Unimplemented, "renamed"},
		{"service mode change", "UpdateService", `service_id: "web" service_version ` + first + ` spec { annotations { name: "web" } ` + runs + ` global { } }`, codes.Unimplemented, "mode"},
		{"deprecated networks change", "UpdateService", `service_id: "web" service_version ` + first + ` spec { annotations { name: "web" } ` + runs + thrice + ` networks { target: "network" } }`, codes.Unimplemented, "task.networks"},
		{"rollback without previous spec", "UpdateService", `service_id: "job" service_version ` + first + ` rollback: PREVIOUS spec { annotations { name: "job" } ` + runs + ` replicated_job { } }`, codes.FailedPrecondition, "does not have a previous spec"},

		{"cluster rename", "UpdateCluster", `cluster_id: "cluster" cluster_version ` + first + ` spec { annotations { name: "prod" } }`, codes.InvalidArgument, "cluster name"},
		{"certificates of less than an hour", "UpdateCluster", `cluster_id: "cluster" cluster_version ` + first + ` spec { annotations { name: "default" } ca_config { node_cert_expiry { seconds: 3599 } } }`, codes.InvalidArgument, "node_cert_expiry"},
		{"negative heartbeat period", "UpdateCluster", `cluster_id: "cluster" cluster_version ` + first + ` spec { annotations { name: "default" } dispatcher { heartbeat_period { seconds: -1 } } }`, codes.InvalidArgument, "heartbeat_period"},
		{"an admission secret of another algorithm", "UpdateCluster", `cluster_id: "cluster" cluster_version ` + first + ` spec { annotations { name: "default" } acceptance_policy { policies { secret { alg: "md5" } } } }`, codes.InvalidArgument, "use bcrypt"},

		{"a secret without spec", "CreateSecret", ``, codes.InvalidArgument, "spec is required"},
		{"a secret without name", "CreateSecret", `spec { data: "x" }`, codes.InvalidArgument, "annotations.name"},
		{"invalid secret name", "CreateSecret", `spec { annotations { name: "x-" } data: "x" }`, codes.InvalidArgument, `secret name "x-"`},
		{"a secret without data", "CreateSecret", `spec { annotations { name: "x" } }`, codes.InvalidArgument, "secret data"},
		{"a secret that is too large", "CreateSecret", `spec { annotations { name: "x" } data: "` + strings.Repeat("x", 512_000) + `" }`, codes.InvalidArgument, "secret data"},
		{"a secret of a driver without name", "CreateSecret", `spec { annotations { name: "x" } driver { } }`, codes.InvalidArgument, "secret.driver"},
		{"secret driver name is a path", "CreateSecret", `spec { annotations { name: "x" } driver { name: "../x" } }`, codes.InvalidArgument, "secret.driver"},
		{"missing secret driver", "CreateSecret", `spec { annotations { name: "x" } driver { name: "none" } }`, codes.FailedPrecondition, `driver "none"`},
		{"a secret of a driver with data", "CreateSecret", `spec { annotations { name: "x" } data: "x" driver { name: "vault" } }`, codes.FailedPrecondition, `driver "vault" not found`},
		{"unknown secret template driver", "CreateSecret", `spec { annotations { name: "x" } data: "x" templating { name: "jinja" } }`, codes.InvalidArgument, "secret.templating"},
		{"duplicate secret", "CreateSecret", `spec { annotations { name: "DB" } data: "x" }`, codes.AlreadyExists, "DB already exists"},
		{"a secret that changes", "UpdateSecret", `secret_id: "secret" secret_version ` + first + ` spec { annotations { name: "db" } data: "x" }`, codes.InvalidArgument, "data of secret"},
		{"a secret that moves to a driver", "UpdateSecret", `secret_id: "secret" secret_version ` + first + ` spec { annotations { name: "db" } driver { name: "vault" } }`, codes.InvalidArgument, "secret.driver"},
		{"a secret that becomes a template", "UpdateSecret", `secret_id: "secret" secret_version ` + first + ` spec { annotations { name: "db" } templating { name: "golang" } }`, codes.InvalidArgument, "secret.templating"},
		{"a secret in use", "RemoveSecret", `secret_id: "secret"`, codes.InvalidArgument, `"web"`},

		{"a config without data", "CreateConfig", `spec { annotations { name: "x" } }`, codes.InvalidArgument, "config data"},
		{"a config that is too large", "CreateConfig", `spec { annotations { name: "x" } data: "` + strings.Repeat("x", 1_024_000) + `" }`, codes.InvalidArgument, "config data"},
		{"unknown config template driver", "CreateConfig", `spec { annotations { name: "x" } data: "x" templating { name: "jinja" } }`, codes.InvalidArgument, "config.templating"},
		{"config rename", "UpdateConfig", `config_id: "config" config_version ` + first + ` spec { annotations { name: "x" } }`, codes.InvalidArgument, "renamed"},
		{"a config in use", "RemoveConfig", `config_id: "config"`, codes.InvalidArgument, `"hello"`},

		{"an extension without name", "CreateExtension", ``, codes.InvalidArgument, "annotations.name"},
		{"an extension that is built in", "CreateExtension", `annotations { name: "Secret" }`, codes.AlreadyExists, "built-in"},
		{"duplicate extension", "CreateExtension", `annotations { name: "route" }`, codes.AlreadyExists, "route already exists"},
		{"internal extension", "CreateExtension", `annotations { name: "skep.x" }`, codes.InvalidArgument, "skep.x"},
		{"an extension without ID to get", "GetExtension", ``, codes.InvalidArgument, "extension ID is empty"},
		{"missing extension", "RemoveExtension", `extension_id: "none"`, codes.NotFound, `extension "none"`},
		{"an extension in use", "RemoveExtension", `extension_id: "extension"`, codes.InvalidArgument, `"r1"`},

		{"a resource without name", "CreateResource", `kind: "route"`, codes.InvalidArgument, "annotations.name"},
		{"a resource without kind", "CreateResource", `annotations { name: "x" }`, codes.InvalidArgument, "no kind"},
		{"unknown resource kind", "CreateResource", `annotations { name: "x" } kind: "none"`, codes.InvalidArgument, `kind "none"`},
		{"duplicate resource", "CreateResource", `annotations { name: "r1" } kind: "unused"`, codes.AlreadyExists, "r1 already exists"},
		{"missing resource", "GetResource", `resource_id: "none"`, codes.NotFound, `resource "none"`},
		{"a change of a resource without version", "UpdateResource", `resource_id: "resource"`, codes.InvalidArgument, "no version"},
		{"stale resource version", "UpdateResource", `resource_id: "resource" resource_version { index: 7 }`, codes.Aborted, "update out of sequence"},
		{"resource rename", "UpdateResource", `resource_id: "resource" resource_version ` + first + ` annotations { name: "x" }`, codes.InvalidArgument, "renamed"},
		{"no resource to remove", "RemoveResource", ``, codes.InvalidArgument, "resource ID is empty"},

		{"a volume without spec", "CreateVolume", ``, codes.InvalidArgument, "spec is required"},
		{"a volume without driver", "CreateVolume", `spec { annotations { name: "x" } access_mode { block { } } }`, codes.InvalidArgument, "volume.driver"},
		{"volume without access mode", "CreateVolume", `spec { annotations { name: "x" } driver { name: "nfs" } }`, codes.InvalidArgument, "volume.access_mode"},
		{"a volume that cannot be used", "CreateVolume", `spec { annotations { name: "x" } driver { name: "nfs" } access_mode { } }`, codes.InvalidArgument, "volume.access_mode"},
		{"missing volume", "GetVolume", ``, codes.NotFound, "volume"},
		{"a volume that changes its group", "UpdateVolume", `volume_id: "volume" volume_version ` + first + ` spec { annotations { name: "data" } driver { name: "nfs" } }`, codes.InvalidArgument, "volume.group"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			wantRejected(t, cluster, c.method, c.request, c.code, c.words)
		})
	}
}

// wantRejected checks the error code and message, and that the store is unchanged.
func wantRejected(t *testing.T, objects, method, request string, code codes.Code, words string) {
	t.Helper()
	s := newStore(t, objects)
	before := stateOf(s)
	answer, err := call(t, newServer(s), method, request)
	if err == nil {
		t.Fatalf("the request succeeded: %v", answer)
	}
	if got := rpc.CodeOf(model.KindOf(err)); got != code || !strings.Contains(err.Error(), words) {
		t.Errorf("got %v: %v\nwant %v and the words %q", got, err, code, words)
	}
	if stateOf(s) != before {
		t.Error("a rejected request changed the store")
	}
}

// merged parses one partial message per line and merges them in order.
func merged[M proto.Message](t *testing.T, m M, text string) M {
	t.Helper()
	for line := range lines(text) {
		proto.Merge(m, parse(t, m.ProtoReflect().New().Interface(), line))
	}
	return m
}
