package specflags

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
)

func TestSwitchToImageDropsProcessSecrets(t *testing.T) {
	t.Parallel()
	d := NewDraft(&api.ServiceSpec{}, nil, nil)
	d.process = &skep.ProcessSpec{Command: "web", Secrets: []*skep.FileReference{{Id: "secret1"}}}
	if err := d.pack(); err != nil {
		t.Fatal(err)
	}
	if got := len(d.Spec.Task.ResourceReferences); got != 1 {
		t.Fatalf("a process with a secret has %d references, want 1", got)
	}
	set := pflag.NewFlagSet("update", pflag.ContinueOnError)
	flags := New(set)
	if err := set.Parse([]string{"--image", "nginx"}); err != nil {
		t.Fatal(err)
	}
	d = NewDraft(d.Spec, nil, nil)
	if err := flags.Apply(t.Context(), d, nil); err != nil {
		t.Fatal(err)
	}
	if d.Spec.Task.GetContainer() == nil || len(d.Spec.Task.ResourceReferences) != 0 {
		t.Errorf("got the task %v, want a container without references", d.Spec.Task)
	}
}

// draftOf returns the draft that service create builds from flags.
func draftOf(t *testing.T, args ...string) (*Draft, error) {
	t.Helper()
	set := pflag.NewFlagSet("create", pflag.ContinueOnError)
	flags := New(set)
	if err := set.Parse(args); err != nil {
		t.Fatal(err)
	}
	d := NewDraft(&api.ServiceSpec{}, nil, nil)
	return d, flags.Apply(t.Context(), d, nil)
}

func TestContainerFlags(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--host db:192.0.2.7 --host six:2001:db8::1":                `hosts: "192.0.2.7 db" hosts: "2001:db8::1 six"`,
		"--dns 192.0.2.1 --dns-search example --dns-option rotate":  `dns_config { nameservers: "192.0.2.1" search: "example" options: "rotate" }`,
		"--cap-add NET_ADMIN --cap-drop CHOWN --group audio":        `capability_add: "NET_ADMIN" capability_drop: "CHOWN" groups: "audio"`,
		"--container-label a=b --sysctl net.ipv4.ip_forward=1":      `labels { key: "a" value: "b" } sysctls { key: "net.ipv4.ip_forward" value: "1" }`,
		"--limit-pids 9 --oom-score-adj=-5 --ulimit nofile=1:2":     `pidsLimit: 9 oom_score_adj: -5 ulimits { name: "nofile" soft: 1 hard: 2 }`,
		"--read-only --init=false --tty --isolation hyperv":         `read_only: true init {} tty: true isolation: ISOLATION_HYPERV`,
		"--health-cmd true --health-interval 2s --health-retries 4": `healthcheck { test: "CMD-SHELL" test: "true" interval { seconds: 2 } retries: 4 }`,
		"--no-healthcheck": `healthcheck { test: "NONE" }`,
		"--open-stdin --command serve --command now --args fast": `open_stdin: true command: "serve" command: "now" args: "fast"`,
		"--hostname web1 --env A=b --dir /srv --user web:web":    `hostname: "web1" env: "A=b" dir: "/srv" user: "web:web"`,
		"--volume /data --npipe left:right --bind /a:/b":         `mounts { type: BIND source: "/a" target: "/b" } mounts { type: NPIPE source: "left" target: "right" } mounts { type: VOLUME target: "/data" }`,
	} {
		d, err := draftOf(t, append([]string{"--image", "web"}, strings.Fields(flags)...)...)
		if err != nil {
			t.Errorf("%s: %v", flags, err)
			continue
		}
		spec := &api.ContainerSpec{}
		if err := prototext.Unmarshal([]byte(want), spec); err != nil {
			t.Fatal(err)
		}
		spec.Image = "web"
		if !proto.Equal(d.container(), spec) {
			t.Errorf("%s: got %v, want %v", flags, d.container(), spec)
		}
	}
}

func TestLifecycleFlags(t *testing.T) {
	t.Parallel()
	d, err := draftOf(t, "--image", "web", "--log-driver", "syslog", "--log-opt", "tag=web", "--ports", "http:80/tcp:8080",
		"--restart-condition", "failure", "--restart-delay", "1s", "--restart-max-attempts", "3", "--restart-window", "9s",
		"--update-parallelism", "2", "--update-delay", "4s", "--update-order", "start-first", "--update-on-failure", "continue", "--update-monitor", "6s",
		"--rollback-parallelism", "5", "--rollback-delay", "7s", "--rollback-order", "start-first", "--rollback-on-failure", "continue", "--rollback-monitor", "8s")
	if err != nil {
		t.Fatal(err)
	}
	want := &api.ServiceSpec{}
	if err := prototext.Unmarshal([]byte(`annotations {}
		task {
			container { image: "web" }
			log_driver { name: "syslog" options { key: "tag" value: "web" } }
			restart { condition: ON_FAILURE delay { seconds: 1 } max_attempts: 3 window { seconds: 9 } }
		}
		update { parallelism: 2 delay { seconds: 4 } order: START_FIRST failure_action: CONTINUE monitor { seconds: 6 } }
		rollback { parallelism: 5 delay { seconds: 7 } order: START_FIRST failure_action: CONTINUE monitor { seconds: 8 } }
		endpoint { ports { name: "http" protocol: TCP target_port: 80 published_port: 8080 publish_mode: HOST } }`), want); err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(d.Spec, want) {
		t.Errorf("got %v, want %v", d.Spec, want)
	}
}

func TestAddAndRemoveCapabilitiesAndFiles(t *testing.T) {
	t.Parallel()
	set := pflag.NewFlagSet("update", pflag.ContinueOnError)
	flags := New(set)
	flags.RegisterUpdateOnly()
	if err := set.Parse(strings.Fields("--add-capability SYS_TIME --rm-capability NET_ADMIN --rm-config old --rm-secret old")); err != nil {
		t.Fatal(err)
	}
	d := NewDraft(&api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{
		CapabilityAdd: []string{"NET_ADMIN", "SYS_NICE"},
		Configs:       []*api.ConfigReference{{ConfigName: "old"}, {ConfigName: "kept"}},
		Secrets:       []*api.SecretReference{{SecretName: "old"}, {SecretName: "kept"}},
	}}}}, nil, nil)
	if err := flags.Apply(t.Context(), d, nil); err != nil {
		t.Fatal(err)
	}
	want := &api.ContainerSpec{
		CapabilityAdd: []string{"SYS_NICE", "SYS_TIME"}, CapabilityDrop: []string{"NET_ADMIN"},
		Configs: []*api.ConfigReference{{ConfigName: "kept"}}, Secrets: []*api.SecretReference{{SecretName: "kept"}},
	}
	if !proto.Equal(d.container(), want) {
		t.Errorf("got %v, want %v", d.container(), want)
	}
}

func TestInvalidSpecFlags(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--image web --host db":                   "--host: \"db\" is not NAME:ADDRESS",
		"--image web --host db:here":              "--host: \"db:here\" is not NAME:ADDRESS",
		"--image web --isolation none":            "--isolation: invalid mode \"none\"",
		"--image web --health-retries 3000000000": "--health-retries: 3000000000 is too large",
		"--image web --health-http /":             "only supported for native processes",
		"--process web --dns 192.0.2.1":           "only supported for containers",
		"--process web --platform linux/":         "--platform: \"linux/\" is not OS[/ARCHITECTURE]",
		"--process web --swap-limit some":         "--swap-limit: \"some\" is not a size",
	} {
		if _, err := draftOf(t, strings.Fields(flags)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", flags, err, want)
		}
	}
}

func TestPlacementFlags(t *testing.T) {
	t.Parallel()
	d, err := draftOf(t, "--process", "web", "--spread", "node.labels.zone", "--platform", "linux/arm64", "--platform", "windows", "--swap-limit", "-1", "--health-tcp", "--no-healthcheck")
	if err != nil {
		t.Fatal(err)
	}
	want := &api.TaskSpec{}
	if err := prototext.Unmarshal([]byte(`placement { preferences { spread { spread_descriptor: "node.labels.zone" } } platforms { os: "linux" architecture: "arm64" } platforms { os: "windows" } } resources { swap_bytes { value: -1 } }`), want); err != nil {
		t.Fatal(err)
	}
	want.Runtime = d.Spec.Task.Runtime
	if !proto.Equal(d.Spec.Task, want) || d.process.Health != nil {
		t.Errorf("got %v with health %v, want %v without", d.Spec.Task, d.process.Health, want)
	}
}
