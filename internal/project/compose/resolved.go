package compose

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"go.yaml.in/yaml/v3"

	"skep/api/skep"
	"skep/internal/state"
)

// YAML returns a loaded stack as one Compose file, with only the keys that take effect. It names the
// sources of secrets, but not their content.
func (s *Stack) YAML() ([]byte, error) {
	root, err := s.builder.resolved()
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err = encoder.Encode(escapeDollars(root))
	return out.Bytes(), err
}

// JSON is like YAML, but does not escape dollar signs.
func (s *Stack) JSON() ([]byte, error) {
	root, err := s.builder.resolved()
	if err != nil {
		return nil, err
	}
	out, err := json.MarshalIndent(root, "", "  ")
	return append(out, '\n'), err
}

// resolvedService is a service with the keys that Docker's type lacks.
type resolvedService struct {
	types.ServiceConfig
	// These hide the fields of Docker's type that have the same keys, because they are less deeply nested.
	Groups          []string `json:"group_add,omitempty"`
	DNSOptions      []string `json:"dns_opt,omitempty"`
	OOMScore        int64    `json:"oom_score_adj,omitempty"`
	SecurityOptions []string `json:"security_opt,omitempty"`
	TmpfsMounts     []string `json:"tmpfs,omitempty"`

	DependsOn map[string]resolvedDependency `json:"depends_on,omitempty"`
	Process   *extension                    `json:"x-skep,omitempty"`
}

type resolvedDependency struct {
	Condition Condition `json:"condition"`
	Required  bool      `json:"required"`
	Restart   bool      `json:"restart,omitempty"`
}

// resolvedFile is a secret or config with the sources that Docker's type lacks.
type resolvedFile struct {
	types.FileObjectConfig
	Content     string `json:"content,omitempty"`
	Environment string `json:"environment,omitempty"`
}

func newResolvedFile(o types.FileObjectConfig) resolvedFile {
	f := resolvedFile{o, text(o.Extras[contentKey]), text(o.Extras[variableKey])}
	if f.Content != "" || f.Environment != "" {
		f.File = "" // Docker's loader sets it to the directory
	}
	return f
}

func (b *builder) resolved() (mapping, error) {
	file := struct {
		Name     string                         `json:"name,omitempty"`
		Services map[string]resolvedService     `json:"services"`
		Networks map[string]types.NetworkConfig `json:"networks,omitempty"`
		Volumes  map[string]types.VolumeConfig  `json:"volumes,omitempty"`
		Secrets  map[string]resolvedFile        `json:"secrets,omitempty"`
		Configs  map[string]resolvedFile        `json:"configs,omitempty"`
	}{
		Services: map[string]resolvedService{}, Networks: b.config.Networks, Volumes: b.config.Volumes,
		Secrets: map[string]resolvedFile{}, Configs: map[string]resolvedFile{},
	}
	if b.options.Compose {
		file.Name = b.name
	}
	for _, config := range b.config.Services {
		if !b.deployed(config.Name) {
			continue
		}
		extras := b.extras[config.Name]
		switch extras.restart {
		case skep.StackService_NEVER:
			config.Restart = "no"
		case skep.StackService_ONLY_A_SERVER:
			config.Restart = "" // it depends on the image
		}
		x := extras.container
		s := resolvedService{
			ServiceConfig: config, Groups: x.groups, DNSOptions: x.dnsOptions, OOMScore: x.oomScore,
			SecurityOptions: x.securityOptions, TmpfsMounts: x.tmpfs,
			DependsOn: map[string]resolvedDependency{}, Process: extras.process,
		}
		for other, d := range extras.dependsOn {
			if b.deployed(other) {
				s.DependsOn[other] = resolvedDependency{d.Condition, !d.Optional, d.Restart}
			}
		}
		file.Services[config.Name] = s
	}
	for name, o := range b.config.Secrets {
		file.Secrets[name] = newResolvedFile(types.FileObjectConfig(o))
	}
	for name, o := range b.config.Configs {
		file.Configs[name] = newResolvedFile(types.FileObjectConfig(o))
	}
	data, err := json.Marshal(file)
	if err != nil {
		return nil, err
	}
	root, err := decodeJSON(data)
	if err != nil {
		return nil, err
	}
	for name := range file.Services {
		showMissingAliases(child(child(root, "services"), name), b.extras[name].withoutNameAlias)
		if err := showLocalNetworks(root, name, b.extras[name].host.Networks); err != nil {
			return nil, err
		}
		limits, err := decodeJSON([]byte(cmp.Or(b.extras[name].limits.String(), "{}")))
		if err != nil {
			return nil, err
		}
		maps.Copy(child(child(root, "services"), name), limits)
		if err := b.showHostSettings(child(child(root, "services"), name), b.extras[name].host); err != nil {
			return nil, err
		}
	}
	dropDefaults(root, 0)
	return root, nil
}

// showMissingAliases marks the swarm's networks on which a resolved service does not have its key as an alias.
func showMissingAliases(service mapping, withoutNameAlias map[string]bool) {
	networks := child(service, "networks")
	for name := range networks {
		if attachment := child(networks, name); attachment != nil && withoutNameAlias[name] {
			attachment["use_service_name_alias"] = false
		}
	}
}

// showLocalNetworks adds the local networks of a service to a resolved file, under their names.
func showLocalNetworks(root mapping, service string, networks []state.LocalNetwork) error {
	for _, n := range networks {
		declaration, err := decodeJSON([]byte(`{"external": true}`))
		if n.Definition != nil {
			declaration, err = decodeJSON([]byte(n.Definition.String()))
		}
		if err != nil {
			return err
		}
		declaration["name"] = n.Name
		data, _ := json.Marshal(n) // it has only plain fields
		attachment, err := decodeJSON(data)
		if err != nil {
			return err
		}
		for _, key := range []string{"name", "definition", "replica_prefix"} {
			delete(attachment, key)
		}
		networksOf(root)[n.Name] = declaration
		networksOf(child(child(root, "services"), service))[n.Name] = attachment
	}
	return nil
}

// networksOf returns the networks of a file or a service, and adds that section if it is missing.
func networksOf(parent mapping) mapping {
	if child(parent, "networks") == nil {
		parent["networks"] = mapping{}
	}
	return child(parent, "networks")
}

// showHostSettings gives a resolved service the keys from which h comes.
func (b *builder) showHostSettings(service mapping, h state.HostSettings) error {
	owner := h.NetworkOf
	h.NetworkOf, h.AfterHealthy, h.SharesNetwork = "", false, false
	h.Networks, h.DeviceLimits = nil, false
	keys, err := decodeJSON([]byte(cmp.Or(h.String(), "{}")))
	for key, value := range keys {
		switch key {
		case "ports":
			service[key] = slices.Concat(list(service[key]), list(value))
		case "umask":
			service[key] = h.ByComposeKey()[key] // in octal
		case "unconfined_paths":
			service["security_opt"] = append(list(service["security_opt"]), state.UnconfinedPathsOption)
		case "reserved_devices":
			section := service
			for _, name := range []string{"deploy", "resources", "reservations"} {
				if child(section, name) == nil {
					section[name] = mapping{}
				}
				section = child(section, name)
			}
			section["devices"] = value
		default:
			service[key] = value
		}
	}
	if owner != "" {
		service["network_mode"] = "service:" + strings.TrimPrefix(owner, b.name+"_")
		delete(service, "networks")
	}
	return err
}

// decodeJSON returns a Compose file in JSON in the form of a parsed YAML file.
func decodeJSON(data []byte) (mapping, error) {
	var root mapping
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	err := decoder.Decode(&root)
	mapScalars(root, func(value any) any {
		n, ok := value.(json.Number)
		if !ok {
			return value
		}
		if i, err := n.Int64(); err == nil {
			return int(i)
		}
		f, _ := n.Float64() // valid, since it was a number in Go
		return f
	})
	// Both libraries omit a ulimit of 0, and Docker's loader cannot read the result.
	for _, value := range child(root, "services") {
		service, _ := value.(mapping)
		limits := child(service, "ulimits")
		for name, value := range limits {
			if pair, ok := value.(mapping); ok {
				limits[name] = mapping{"soft": cmp.Or[any](pair["soft"], 0), "hard": cmp.Or[any](pair["hard"], 0)}
			}
		}
	}
	return root, err
}

// dropDefaults removes the empty sections and "external: false" that Docker's types always write.
func dropDefaults(m mapping, depth int) {
	const objectDepth = 2 // the keys of a service, network or volume
	maps.DeleteFunc(m, func(key string, value any) bool {
		inner, isMapping := value.(mapping)
		dropDefaults(inner, depth+1)
		sections := []string{"build", "credential_spec", "deploy", "resources", "placement", "ipam"}
		empty := isMapping && len(inner) == 0 && slices.Contains(sections, key)
		return depth >= objectDepth && (empty || key == "external" && value == false)
	})
}

func escapeDollars(root mapping) any {
	return mapScalars(root, func(value any) any {
		if s, ok := value.(string); ok {
			return strings.ReplaceAll(s, "$", "$$")
		}
		return value
	})
}
