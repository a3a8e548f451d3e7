package specdiff

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/convert"
	"skep/internal/stack/deploy"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Fields is a spec as text, by Compose key. It omits zero values, so equivalent encodings are equal.
// It is built by reflection, so that a field added to a spec cannot escape the comparison.
type Fields map[string]string

// Unset is the text of an environment variable that has no value.
const Unset = "(unset)"

// withoutBoilerplate drops the fields of a new object that say nothing about it.
func withoutBoilerplate(f Fields) Fields {
	for _, path := range []string{"deploy.name", "deploy.labels." + model.StackLabel, "deploy.labels.com.docker.stack.image", "labels." + model.StackLabel} {
		delete(f, path)
	}
	delete(f, "deploy.labels."+state.ComposeLabel)
	delete(f, "deploy.labels."+state.LoopbackLabel)
	delete(f, "deploy.labels."+state.DefaultOrderLabel)
	delete(f, "deploy.labels."+state.SuppliedDNSRRLabel)
	delete(f, "deploy.labels."+state.NoRestartLabel)
	delete(f, "deploy.labels."+state.NamesIngressLabel)
	delete(f, "labels."+state.DefaultPortsLabel)
	defaults := Fields{"deploy.mode": "replicated", "deploy.endpoint_mode": "vip", "deploy.restart_policy.max_attempts": "0", "isolation": "default"}
	maps.DeleteFunc(f, func(path, text string) bool { return defaults[path] == text })
	return f
}

// Section is the part of a service spec that a field is in, which decides its effect on tasks.
type Section int

// The sections. Only a change in sectionTask always replaces tasks.
const (
	sectionService Section = iota
	SectionPlacement
	SectionEndpoint
	SectionTask
)

// SectionOf returns the section of the field with a path.
func SectionOf(path string) Section {
	if path == "ports.host_ip" { // these are among the host settings, not in the endpoint
		return SectionTask
	}
	top, rest, _ := strings.Cut(path, ".")
	if top == "deploy" {
		second, _, _ := strings.Cut(rest, ".")
		top += "." + second
	}
	switch top {
	case "deploy.labels", "deploy.mode", "deploy.replicas", "deploy.max_concurrent", "deploy.update_config", "deploy.rollback_config", deploy.CredentialsPath:
		return sectionService
	case "deploy.placement":
		return SectionPlacement
	case "deploy.endpoint_mode", "ports":
		return SectionEndpoint
	}
	return SectionTask
}

func labelFields(a *api.Annotations) Fields {
	f := Fields{}
	f.add("labels", reflect.ValueOf(a.GetLabels()))
	return f
}

func networkFields(spec *api.NetworkSpec) Fields {
	n := convert.Network(&api.Network{Spec: spec})
	n.Driver, n.IPAM.Driver = cmp.Or(n.Driver, model.OverlayDriver), cmp.Or(n.IPAM.Driver, "default")
	f := Fields{}
	f.add("", reflect.ValueOf(n))
	return f
}

// newNetworkFields returns the settings in which a network differs from a default one.
func newNetworkFields(spec *api.NetworkSpec) Fields {
	f, defaults := networkFields(spec), networkFields(&api.NetworkSpec{})
	delete(f, "name")
	maps.DeleteFunc(f, func(path, text string) bool { return defaults[path] == text })
	return withoutBoilerplate(f)
}

// ServiceFields describes a spec with names in place of IDs.
func ServiceFields(s *store.Snapshot, spec *api.ServiceSpec) Fields {
	f := Fields{"deploy.mode": strings.ReplaceAll(model.ModeName(spec), " ", "-")}
	docker := convert.ServiceSpec(spec)
	task := &docker.TaskTemplate
	task.Runtime = ""
	for i, a := range task.Networks {
		if n, ok := s.Networks.Get(a.Target); ok {
			task.Networks[i].Target = store.NameOf(n)
		}
	}
	if c := task.ContainerSpec; c != nil {
		for _, variable := range c.Env {
			name, value, assigned := strings.Cut(variable, "=")
			f.set("environment."+name, map[bool]string{true: quote(value), false: Unset}[assigned])
		}
		c.Env = nil
		if state.HasLimits(spec.GetTask()) {
			f.takeLimits(c, state.LimitsOf(spec.GetTask()))
		}
		if state.HasHostSettings(spec.GetTask()) {
			f.takeHostSettings(c, state.HostSettingsOf(spec.GetTask()))
		}
		for _, r := range c.Secrets {
			r.SecretID = ""
		}
		for _, r := range c.Configs {
			r.ConfigID = ""
		}
	}
	if len(spec.GetEndpoint().GetPorts()) > 0 {
		if spec.GetTask().GetContainer() != nil { // a process gets the first port as its PORT
			slices.SortStableFunc(docker.EndpointSpec.Ports, swarm.PortConfig.Compare)
		}
		f["ports"] = portsText(docker.EndpointSpec.Ports)
		docker.EndpointSpec.Ports = nil
	}
	f.add("", reflect.ValueOf(docker))
	if p, _ := model.Process(spec.GetTask()); p != nil { // an invalid payload is never stored
		delete(f, "image") // a placeholder of the Docker form
		delete(f, "entrypoint")
		f.set("x-skep.process", quote(p.Command))
		p.Command, p.Args, p.Env, p.Directory, p.User = "", nil, nil, "", "" // part of the Docker form
		for _, r := range slices.Concat(p.Secrets, p.Configs) {
			r.Id, r.Target = "", model.FileTarget(r)
		}
		f.add("x-skep", reflect.ValueOf(p).Elem())
	}
	return f
}

func portsText(ports []swarm.PortConfig) string {
	texts := make([]string, len(ports))
	for i, p := range ports {
		texts[i] = strings.TrimSpace(fmt.Sprintf("%d:%d/%s %s %s", p.PublishedPort, p.TargetPort, p.Protocol, p.PublishMode, p.Name))
	}
	return strings.Join(texts, ", ")
}

// set adds a field. A repeated key is numbered.
func (f Fields) set(path, text string) {
	key := path
	for n := 2; f[key] != ""; n++ {
		key = path + "#" + strconv.Itoa(n)
	}
	f[key] = text
}

// add adds v unless it is zero. A pointer to zero counts, because it overrides a default.
func (f Fields) add(path string, v reflect.Value) {
	if v.IsZero() {
		return
	}
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if text, ok := scalarText(path, v); ok {
		f.set(path, text)
		return
	}
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				f.add(keyOf(path, v.Type().Name(), field.Name), value)
			}
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			f.set(path+"."+key.String(), quote(fmt.Sprint(value)))
		}
	default:
		f.addList(path, v)
	}
}

// addList adds a list as one field, or one field per element if the elements have an identity.
func (f Fields) addList(path string, list reflect.Value) {
	var texts []string
	for _, element := range list.Seq2() {
		text, scalar := scalarText(path, element)
		if !scalar {
			inner := Fields{}
			inner.add("", element)
			if identity := identityOf(path); identity != "" {
				key := inner[identity]
				delete(inner, identity)
				f.set(path+"."+key, inner.String())
				continue
			}
			text = inner.String()
		}
		texts = append(texts, text)
	}
	if len(texts) > 0 {
		f.set(path, "["+strings.Join(texts, ", ")+"]")
	}
}

// identityOf returns the field that identifies the elements of a list whose order has no meaning.
func identityOf(list string) string {
	switch list {
	case "volumes", "networks", "secrets", "configs", "x-skep.secrets", "x-skep.configs":
		return "target"
	case "ulimits":
		return "name"
	}
	return ""
}

func (f Fields) String() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(f)) {
		pairs = append(pairs, strings.TrimPrefix(key+": ", ": ")+f[key])
	}
	return "{" + strings.Join(pairs, ", ") + "}"
}

func scalarText(path string, v reflect.Value) (string, bool) {
	if d, ok := reflect.TypeAssert[*durationpb.Duration](v); ok {
		return d.AsDuration().String(), true
	}
	if _, ok := reflect.TypeAssert[*skep.TCPProbe](v); ok { // it can be set and empty
		return fmt.Sprintf("{port: %d}", v.Elem().FieldByName("Port").Uint()), true
	}
	v = reflect.Indirect(v)
	switch value := v.Interface().(type) {
	case fs.FileMode:
		return fmt.Sprintf("%#o", uint32(value)), true
	case []byte:
		return quote(string(value)), true
	case fmt.Stringer:
		return quote(value.String()), true
	case int64:
		return amountText(path, value), true
	}
	switch v.Kind() {
	case reflect.Struct, reflect.Map, reflect.Slice:
		return "", false
	default:
		return quote(fmt.Sprint(v)), true
	}
}

// amountText formats CPUs and memory in Compose's units, if that loses nothing.
func amountText(path string, n int64) string {
	if strings.HasSuffix(path, ".cpus") {
		return strconv.FormatFloat(float64(n)/1e9, 'f', -1, 64)
	}
	if text := units.BytesSize(float64(n)); strings.HasSuffix(path, ".memory") {
		if exact, err := units.RAMInBytes(text); err == nil && exact == n {
			return text
		}
	}
	return strconv.FormatInt(n, 10)
}

// quote quotes text if it could be mistaken for several values or none.
func quote(text string) string {
	if quoted := strconv.Quote(text); text == "" || len(quoted) != len(text)+2 || strings.ContainsAny(text, " ,()[]{}") {
		return quoted
	}
	return text
}

// snakeCase turns "StopGracePeriod" into "stop_grace_period".
func snakeCase(field string) string {
	key, afterLower := make([]rune, 0, 2*len(field)), false
	for _, r := range field {
		if afterLower && unicode.IsUpper(r) {
			key = append(key, '_')
		}
		key, afterLower = append(key, unicode.ToLower(r)), unicode.IsLower(r)
	}
	return string(key)
}

// keyOf returns the Compose key of a struct's field.
func keyOf(parent, structName, field string) string {
	name := structName + "." + field
	if key, ok := topLevelKey(name); ok {
		return key
	}
	key, ok := nestedKey(name)
	if !ok {
		key = snakeCase(field)
	}
	return strings.Trim(parent+"."+key, ".")
}

// topLevelKey maps the fields that Compose has in another place.
func topLevelKey(field string) (string, bool) {
	switch field {
	case "ServiceSpec.Annotations", "ServiceSpec.Mode", "ServiceMode.Replicated", "ServiceMode.ReplicatedJob":
		return "deploy", true
	case "ServiceSpec.TaskTemplate", "TaskSpec.ContainerSpec":
		return "", true
	case "ServiceSpec.UpdateConfig":
		return "deploy.update_config", true
	case "ServiceSpec.RollbackConfig":
		return "deploy.rollback_config", true
	case "EndpointSpec.Mode":
		return "deploy.endpoint_mode", true
	case "TaskSpec.Resources":
		return "deploy.resources", true
	case "TaskSpec.RestartPolicy":
		return "deploy.restart_policy", true
	case "TaskSpec.Placement":
		return "deploy.placement", true
	case "DNSConfig.Nameservers":
		return "dns", true
	case "DNSConfig.Search":
		return "dns_search", true
	case "DNSConfig.Options":
		return "dns_opt", true
	case "Privileges.CredentialSpec":
		return "credential_spec", true
	}
	return "", false
}

// nestedKey maps the fields that Compose names differently. An empty key merges a field into its parent.
func nestedKey(field string) (string, bool) {
	switch field {
	case "SecretReference.File", "ConfigReference.File", "HealthCheck.Probe", "PlacementPreference.Spread":
		return "", true
	case "SecretReference.SecretName", "ConfigReference.ConfigName", "FileReference.Name":
		return "source", true
	case "SecretReferenceFileTarget.Name", "ConfigReferenceFileTarget.Name":
		return "target", true
	case "ContainerSpec.Command":
		return "entrypoint", true
	case "ContainerSpec.Args":
		return "command", true
	case "ContainerSpec.Dir":
		return "working_dir", true
	case "ContainerSpec.Groups":
		return "group_add", true
	case "ContainerSpec.Privileges":
		return "security_opt", true
	case "ContainerSpec.OpenStdin":
		return "stdin_open", true
	case "ContainerSpec.Mounts":
		return "volumes", true
	case "ContainerSpec.Hosts":
		return "extra_hosts", true
	case "ContainerSpec.CapabilityAdd":
		return "cap_add", true
	case "ContainerSpec.CapabilityDrop":
		return "cap_drop", true
	case "TaskSpec.LogDriver":
		return "logging", true
	case "Driver.Name":
		return "driver", true
	case "Limit.NanoCPUs", "Resources.NanoCPUs":
		return "cpus", true
	case "Limit.MemoryBytes", "Resources.MemoryBytes":
		return "memory", true
	case "Placement.MaxReplicas":
		return "max_replicas_per_node", true
	case "SpreadOver.SpreadDescriptor":
		return "spread", true
	case "ReplicatedJob.TotalCompletions":
		return "replicas", true
	case "Network.Options":
		return "driver_opts", true
	}
	return "", false
}
