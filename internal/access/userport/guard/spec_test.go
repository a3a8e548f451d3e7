package guard

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// In returns the annotations of an object in a stack.
func In(stack, name string) *api.Annotations {
	return &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: stack}}
}

// Merged returns m with the fields of a message in text format.
func Merged[T proto.Message](t *testing.T, m T, text string) T {
	t.Helper()
	extra := m.ProtoReflect().New().Interface()
	if err := prototext.Unmarshal([]byte(text), extra); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	proto.Merge(m, extra)
	return m
}

// Service returns the spec of a container service in a stack.
func Service(t *testing.T, stack, name, text string) *api.ServiceSpec {
	t.Helper()
	spec := Merged(t, &api.ServiceSpec{Annotations: In(stack, name)}, `task{container{image:"localhost:1/app"}}`)
	return Merged(t, spec, text)
}

// swarm returns a store with objects of the stacks shop, shop_db and bank.
func swarm(t *testing.T, more ...store.Object) *store.Store {
	t.Helper()
	network := func(id, stack, text string) store.Object {
		return &api.Network{Id: id, Spec: Merged(t, &api.NetworkSpec{Annotations: In(stack, stack+"_"+id)}, text)}
	}
	objects := append(more,
		network("own", "shop", ""), network("lan", "shop", `driver_config{name:"macvlan"}`), network("net", "bank", ""),
		&api.Secret{Id: "own", Spec: &api.SecretSpec{Annotations: In("shop", "shop_key")}},
		&api.Secret{Id: "foreign", Spec: &api.SecretSpec{Annotations: In("bank", "bank_key")}},
		&api.Config{Id: "own", Spec: &api.ConfigSpec{Annotations: In("shop", "shop_conf")}},
		&api.Config{Id: "foreign", Spec: &api.ConfigSpec{Annotations: In("bank", "bank_conf")}},
		&api.Service{Id: "db", Spec: Service(t, "shop_db", "shop_db_main", "")},
		&api.Service{Id: "bank", Spec: Service(t, "bank", "bank_api",
			`task{container{mounts{type:VOLUME source:"shop_borrowed"} env:"DB_PASSWORD=hunter22"}}`)},
	)
	s := store.NewLocal(store.Config{})
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		for _, o := range objects {
			if err := tx.Create(o); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// fieldPaths returns the path to every field of a message, down to those that are not allowed.
func fieldPaths(m protoreflect.MessageDescriptor, parent []protoreflect.FieldDescriptor) [][]protoreflect.FieldDescriptor {
	var paths [][]protoreflect.FieldDescriptor
	for i := range m.Fields().Len() {
		field := m.Fields().Get(i)
		path := append(slices.Clone(parent), field)
		if allowed(field) && field.Message() != nil && !field.IsMap() && field.Message().Fields().Len() > 0 {
			paths = append(paths, fieldPaths(field.Message(), path)...)
		} else {
			paths = append(paths, path)
		}
	}
	return paths
}

// set gives the field at path a value other than its default, and returns the path as text.
func set(m protoreflect.Message, path []protoreflect.FieldDescriptor) string {
	field, text := path[0], protoreflect.ValueOfString("x")
	name := string(field.Name())
	switch {
	case field.IsMap():
		m.Mutable(field).Map().Set(text.MapKey(), text)
	case field.Message() != nil && field.IsList():
		list := m.Mutable(field).List()
		if list.Len() == 0 {
			list.AppendMutable()
		}
		m, name = list.Get(0).Message(), name+"[0]"
	case field.Message() != nil:
		m = m.Mutable(field).Message()
	case field.IsList():
		m.Mutable(field).List().Append(text)
	default:
		m.Set(field, map[protoreflect.Kind]protoreflect.Value{
			protoreflect.StringKind: text, protoreflect.BytesKind: protoreflect.ValueOfBytes([]byte("x")),
			protoreflect.BoolKind: protoreflect.ValueOfBool(true), protoreflect.EnumKind: protoreflect.ValueOfEnum(1),
			protoreflect.Int32Kind: protoreflect.ValueOfInt32(1), protoreflect.Int64Kind: protoreflect.ValueOfInt64(1),
			protoreflect.Uint32Kind: protoreflect.ValueOfUint32(1), protoreflect.Uint64Kind: protoreflect.ValueOfUint64(1),
			protoreflect.FloatKind: protoreflect.ValueOfFloat32(1),
		}[field.Kind()])
	}
	if len(path) > 1 {
		return name + "." + set(m, path[1:])
	}
	return strings.TrimSuffix(name, "[0]")
}

func TestEverySpecFieldAsTheDeployRole(t *testing.T) {
	t.Parallel()
	// The ends of the paths at which an arbitrary value is denied.
	denied := strings.Fields(`annotations.name
		task.attachment task.generic task.resource_references limits.generic reservations.generic
		log_driver.name log_driver.options container.sysctls container.capability_add
		credential_spec.file credential_spec.registry credential_spec.config seccomp.mode seccomp.profile apparmor.mode
		selinux_context.disable selinux_context.user selinux_context.role selinux_context.type selinux_context.level
		mounts[0].type mounts[0].source bind_options.propagation bind_options.readonlynonrecursive
		driver_config.name driver_config.options secrets[0].secret_id configs[0].config_id configs[0].runtime
		networks[0].target networks[0].addresses networks[0].driver_attachment_opts
		ports[0].published_port ports[0].protocol
		NetworkSpec.ingress NetworkSpec.network ipam.driver.name ipam.driver.options
		SecretSpec.driver templating.name templating.options`)
	s, caller := swarm(t).Read(), Deployer(&skep.Grants{Binds: []string{"/srv"}, Ports: []string{"80"}})
	for _, base := range []proto.Message{
		Service(t, "shop", "shop_web", `networks{target:"own"} endpoint{ports{published_port:80}} task{networks{target:"own"}
			container{mounts{source:"/srv"} secrets{secret_id:"own"} configs{config_id:"own"}}}`),
		&api.NetworkSpec{Annotations: In("shop", "shop_a")},
		&api.SecretSpec{Annotations: In("shop", "shop_a")},
		&api.ConfigSpec{Annotations: In("shop", "shop_a")},
	} {
		descriptor := base.ProtoReflect().Descriptor()
		for _, path := range fieldPaths(descriptor, nil) {
			spec, field := proto.Clone(base), path[len(path)-1]
			name := set(spec.ProtoReflect(), path)
			if allowed(field) == (whyRefused(field) != "") {
				t.Errorf("%s needs exactly one rule in internal/access/userport/guard/fields.go", field.FullName())
			}
			full := string(descriptor.Name()) + "." + name
			want := slices.ContainsFunc(denied, func(end string) bool { return strings.HasSuffix(full, end) })
			switch err := checkSpec(caller, s, spec); {
			case want != (model.KindOf(err) == model.Denied):
				t.Errorf("%s: got %v, want a denial: %t", full, err, want)
			case !allowed(field) && !strings.Contains(err.Error(), name+" "):
				t.Errorf("%s: the denial does not name the field: %v", full, err)
			}
		}
	}
}

func TestEveryLabelOfASpecHasARule(t *testing.T) {
	t.Parallel()
	for _, label := range state.Labels() {
		inSpec := slices.Contains([]state.Object{
			state.OnService, state.OnContainer, state.OnNetwork, state.OnSecretOrConfig,
		}, label.On)
		refused := label.Key == state.HostSettingsLabel || slices.Contains(state.AutoUpdateLabels(), label.Key)
		if inSpec && !refused && !allowedLabel(label.Key) {
			t.Errorf("the deploy role cannot set %s: add it to allowedLabel, or list it here as refused", label.Key)
		}
	}
}

func TestValuesAndGrants(t *testing.T) {
	t.Parallel()
	mount := func(text string) string { return "task{container{mounts{" + text + "}}}" }
	label := func(key, value string) string { return `annotations{labels{key:"` + key + `" value:"` + value + `"}}` }
	socket := mount(`source:"/var/run/docker.sock"`)
	readLabel := label(state.DockerAPILabel, "read")
	tests := []struct {
		spec   string
		denial string       // part of the error; empty if the spec needs no grant
		grants *skep.Grants // what allows it; nil if nothing does
	}{
		{mount(`source:"/srv"`), "mounts[0].source needs the grant bind /srv", &skep.Grants{Binds: []string{"/srv"}}},
		{mount(`source:"/etc" readonly:true`), "--allow-bind-add /etc:ro", &skep.Grants{Binds: []string{"/etc:ro"}}},
		{mount(`source:"/granted/link"`), "cannot be given (bind grant", nil},
		{mount(`type:TMPFS`), "", nil},
		{label(state.AutoUpdateLabel, "daily"), "x-skep.update", nil},
		{mount(`type:VOLUME`), "", nil},
		{mount(`type:VOLUME source:"shop_user_data" volume_options{driver_config{name:"local"}}`), "", nil},
		{mount(`type:VOLUME source:"{{ .Service.Name }}-{{.Task.Slot}}"`), "", nil},
		{mount(`type:VOLUME source:"shop_{{.Service.Labels.x}}"`), "could name any volume", nil},
		{mount(`type:VOLUME source:"bank_data"`), "--allow-volume-add bank_data", &skep.Grants{Volumes: []string{"bank_data"}}},
		{mount(`type:VOLUME source:"db-{{ .Task.Slot }}"`), "--allow-volume-add 'db-{{.Task.Slot}}'",
			&skep.Grants{Volumes: []string{"db-{{.Task.Slot}}"}}},
		{mount(`type:VOLUME source:"db-12"`), "--allow-volume-add db-12", // as in the job of "service run"
			&skep.Grants{Volumes: []string{"db-{{.Task.Slot}}"}}},
		{mount(`source:"/srv/shop/"`), "--allow-bind-add /srv/shop", &skep.Grants{Binds: []string{"/srv/shop"}}},
		{mount(`source:"/srv/../etc"`), "cannot be given", nil},
		{`task{container{capability_drop:"ALL" capability_add:["CAP_CHOWN", "net_bind_service"]}}`, "", nil},
		{`task{container{capability_add:"CAP_NET_ADMIN"}}`, "--allow-cap-add NET_ADMIN", &skep.Grants{Capabilities: []string{"net_admin"}}},
		{`task{container{capability_add:"all"}}`, "--allow-cap-add ALL", &skep.Grants{Capabilities: []string{"ALL"}}},
		{mount(`type:VOLUME source:"shop_db_data"`), "outside the user's stacks", nil},
		{mount(`type:VOLUME source:"shop_borrowed"`), "outside the user's stacks", nil},
		{mount(`type:VOLUME volume_options{driver_config{options{key:"device" value:"/"}}}`), "options.device", nil},
		{mount(`type:CLUSTER source:"shop_data"`), "mounts[0].type", nil},
		{mount(`type:NPIPE`), "mounts[0].type", nil},
		{socket, "needs the service label skep.docker-api=read", nil},
		{socket + readLabel, "--allow-docker-api",
			&skep.Grants{DockerApi: true}},
		{mount(`source:"/run/skep/docker.sock"`) + readLabel, "--allow-bind-add /run/skep/docker.sock", nil},
		{`endpoint{ports{published_port:53 protocol:UDP}}`, "--allow-port-add 53/udp", &skep.Grants{Ports: []string{"53/udp"}}},
		{`task{container{labels{key:"skep.loopback.ports" value:"127.0.0.1:8080:80"}}}`, "--allow-port-add 8080",
			&skep.Grants{Ports: []string{"8080"}}},
		{`endpoint{ports{target_port:80}}`, "not one that the swarm chooses", nil},
		{`task{networks{target:"shop_own"}}`, "", nil},
		{`task{networks{target:"net"}}`, "--allow-network-add bank_net", &skep.Grants{Networks: []string{"bank_net"}}},
		{`task{networks{target:"lan"}}`, "--allow-network-add shop_lan", &skep.Grants{Networks: []string{"shop_lan"}}},
		{`networks{target:"host"}`, "networks[0].target needs the grant network host", nil},
		{`task{networks{target:"shop_later"}}`, "--allow-network-add shop_later", nil},
		{`task{container{secrets{secret_id:"foreign"}}}`, "secrets[0] is not in the user's stacks", nil},
		{`task{container{configs{config_id:"foreign"}}}`, "configs[0] is not in the user's stacks", nil},
		{`task{log_driver{name:"json-file" options{key:"max-size" value:"1m"}}}`, "", nil},
		{`task{log_driver{name:"syslog"}}`, "task.log_driver", nil},
		{`task{container{oom_score_adj:-1}}`, "oom_score_adj", nil},
		{`task{container{ulimits{name:"rtprio"}}}`, "ulimits[0]", nil},
		{`task{container{labels{key:"com.docker.stack.namespace" value:"bank"}}}`, "--stack-add bank", nil},
		{label(model.StackLabel, "bank"), "--stack-add bank", nil},
		{label(model.StackLabel, ""), "must set com.docker.stack.namespace", nil},
		{label("skep.future", "on"), "labels.skep.future is reserved", nil},
		{label(model.PredefinedLabel, "true"), "is reserved", nil},
		{label(state.VersionOfLabel, "bank_key"), "names an object of another stack", nil},
		{`annotations{name:"bank_web"}`, "must start with shop_", nil},
	}
	s := swarm(t).Read()
	other := &skep.Grants{Binds: []string{"/granted"}, Ports: []string{"1-52/udp"}, Exec: true}
	other.Volumes, other.Capabilities = []string{"bank", "db-1"}, []string{"SYS_NICE"}
	for _, test := range tests {
		spec := state.WithReadSocket(Service(t, "shop", "shop_web", test.spec))
		err := checkSpec(Deployer(other), s, spec)
		if (err == nil) != (test.denial == "") || err != nil && !strings.Contains(err.Error(), test.denial) {
			t.Errorf("%s: got %v, want %q", test.spec, err, test.denial)
		}
		if err := checkSpec(Deployer(test.grants), s, spec); test.grants != nil && err != nil {
			t.Errorf("%s with %v: %v", test.spec, test.grants, err)
		}
	}
	if checkSpec(Deployer(&skep.Grants{DockerApi: true}), s, Service(t, "shop", "shop_web", socket)) == nil {
		t.Error("the grant allows the socket without the label")
	}
	vxlan := Merged(t, &api.NetworkSpec{Annotations: In("shop", "shop_a")},
		`driver_config{name:"overlay" options{key:"com.docker.network.driver.overlay.vxlanid_list" value:"4097"}}`)
	if checkSpec(Deployer(nil), s, vxlan) == nil {
		t.Error("a network may choose its VXLAN ID")
	}
	unknown := Service(t, "shop", "shop_web", "")
	field := protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 1)
	unknown.Task.GetContainer().ProtoReflect().SetUnknown(field)
	if checkSpec(Deployer(nil), s, unknown) == nil {
		t.Error("a field of a newer engine is allowed")
	}
}

func TestOwnerKeepsAVolumeThatIsGrantedToOthers(t *testing.T) {
	t.Parallel()
	rights := &skep.Rights{Stacks: []string{"bank"}, Grants: &skep.Grants{Volumes: []string{"shop_borrowed"}}}
	borrower, err := state.UserResource(&skep.User{Id: "u", Name: "bank", Rights: rights})
	if err != nil {
		t.Fatal(err)
	}
	s := swarm(t, &api.Extension{Id: state.UserKind, Annotations: &api.Annotations{Name: state.UserKind}}, borrower).Read()
	spec := Service(t, "shop", "shop_web", `task{container{mounts{type:VOLUME source:"shop_borrowed"}}}`)
	wantError(t, "the owner's mount", checkSpec(Deployer(nil), s, spec), "")
}

func TestDeployUserMayOnlyKeepAutomaticUpdates(t *testing.T) {
	t.Parallel()
	web := func(schedule, image string) *api.Service {
		spec := Service(t, "shop", "shop_web", `task{container{image:"localhost:1/`+image+`"}}`)
		if schedule != "" {
			spec.Annotations.Labels[state.AutoUpdateLabel] = schedule
		}
		return &api.Service{Id: "web", Spec: spec}
	}
	caller := Deployer(nil)
	for before, want := range map[string]string{"daily": "", "weekly": "x-skep.update", "": "x-skep.update"} {
		old, next := web(before, "app:2"), web("daily", "app:1")
		wantError(t, "the request after "+before, CheckService(rights.With(t.Context(), caller), swarm(t, old).Read(), next.Spec), want)
		change := store.Change{Kind: store.KindService, Old: old, New: next}
		wantError(t, "the write after "+before, checkChange(caller, swarm(t, next).Read(), change), want)
	}
}

func TestStoredLoginNeedsAGrant(t *testing.T) {
	t.Parallel()
	login, err := state.RegistryLoginResource(&skep.StoredRegistryLogin{Login: &skep.RegistryLogin{Scope: "localhost:2"}})
	if err != nil {
		t.Fatal(err)
	}
	kind := &api.Extension{Id: state.RegistryLoginKind, Annotations: &api.Annotations{Name: state.RegistryLoginKind}}
	s, caller := swarm(t, kind, login).Read(), Deployer(&skep.Grants{Registries: []string{"localhost:2/shop"}})
	const grant = "needs the grant registry localhost:2"
	for image, want := range map[string]string{
		"localhost:1/app": "", "localhost:2/shop:1": "", "localhost:2/shop/app": "",
		"localhost:2/shopping": grant, "localhost:2/bank/app": grant,
	} {
		spec := Service(t, "shop", "shop_web", `task{container{image:"`+image+`"}}`)
		wantError(t, image, checkSpec(caller, s, spec), want)
		wantError(t, image, checkRequest(caller, s, &skep.ResolveImageRequest{Image: image}), want)
	}
}

func TestExecNeedsTasksThatTheCallerCouldDeploy(t *testing.T) {
	t.Parallel()
	plain := func(name string) *api.ServiceSpec {
		return Service(t, "shop", name, `endpoint{ports{published_port:80}}`)
	}
	privileged := Service(t, "shop", "shop_root", `task{container{mounts{source:"/"}}}`)
	s := swarm(t,
		&api.Service{Id: "plain", Spec: plain("shop_plain")},
		&api.Service{Id: "root", Spec: privileged},
		&api.Service{Id: "updating", Spec: plain("shop_updating")},
		&api.Task{Id: "old", ServiceId: "updating", Spec: privileged.Task, Status: &api.TaskStatus{}},
	).Read()
	caller := Deployer(&skep.Grants{Exec: true})
	for id, want := range map[string]string{
		"plain": "", "root": "--allow-bind-add /", "updating": "--allow-bind-add /", "bank": "not found", "missing": "not found",
	} {
		selector := &skep.TaskSelector{ServiceId: id}
		for _, request := range []proto.Message{
			&skep.ExecRequest{Task: selector}, &skep.ForwardRequest{Task: selector},
			&skep.CopyRequest{Task: selector}, &skep.ListReplicasRequest{Task: selector},
		} {
			wantError(t, id, checkRequest(caller, s, request), want)
		}
	}
}

func TestRequestsNameOnlyTheCallersObjects(t *testing.T) {
	t.Parallel()
	s := swarm(t, &api.Task{Id: "task", ServiceId: "bank"}).Read()
	logs := func(selector *api.LogSelector) proto.Message { return &api.SubscribeLogsRequest{Selector: selector} }
	for _, test := range []struct {
		caller  *rights.Caller
		request proto.Message
		want    string
	}{
		{Deployer(nil), logs(&api.LogSelector{ServiceIds: []string{"bank"}}), "not found"},
		{Deployer(nil), logs(&api.LogSelector{TaskIds: []string{"task"}}), "not found"},
		{Deployer(nil), logs(&api.LogSelector{NodeIds: []string{"n"}}), "needs the read or admin role"},
		{Deployer(nil), &skep.ExplainTaskRequest{TaskId: "task"}, "not found"},
		{Deployer(nil), &skep.RunRequest{ServiceId: "bank"}, "not found"},
		{Deployer(nil), &skep.StatsRequest{ServiceIds: []string{"bank"}}, "not found"},
		{Deployer(nil), &api.RemoveNetworkRequest{NetworkId: "net"}, "not found"},
		{Deployer(nil), &api.UpdateSecretRequest{SecretId: "foreign"}, "not found"},
		{Deployer(nil), &api.GetConfigRequest{ConfigId: "foreign"}, "not found"},
		{Deployer(nil), &api.GetConfigRequest{ConfigId: "own"}, ""},
		{Deployer(nil), &skep.ReadStackRevisionRequest{Stack: "shop_db"}, "--stack-add shop_db"},
		{Deployer(nil), &skep.ListStackRevisionsRequest{Stack: "shop", ShowEnv: true}, ""},
		{Reader(), &skep.ListStackRevisionsRequest{Stack: "shop", ShowEnv: true}, "showing environment values"},
		{Reader(), &skep.DiffStackRevisionRequest{Stack: "shop", ShowEnv: true}, "showing environment values"},
		{Reader(), logs(&api.LogSelector{NodeIds: []string{"n"}}), ""},
	} {
		wantError(t, prototext.Format(test.request), checkRequest(test.caller, s, test.request), test.want)
	}
}

// wantError checks that err contains part, or is nil if part is empty.
func wantError(t *testing.T, what string, err error, part string) {
	t.Helper()
	if (err == nil) != (part == "") || err != nil && !strings.Contains(err.Error(), part) {
		t.Errorf("%s: got %v, want %q", what, err, part)
	}
}
