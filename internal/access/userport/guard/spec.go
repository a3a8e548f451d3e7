package guard

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/volumedefs"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// One denial names up to maxViolations fields, and its command adds up to maxAdvised grants.
const maxViolations, maxAdvised = 5, 20

// specCheck compares a spec with what a caller of the deploy role may store. Its messages put no name
// in quotes, because the filter would hide it.
type specCheck struct {
	caller   *rights.Caller
	grants   *skep.Grants
	snapshot *store.Snapshot
	service  *api.ServiceSpec // nil for other specs
	// definitions returns the volumes that have a driver or driver options.
	definitions func() volumedefs.Definitions

	violations []string
	missing    []rights.Grant
}

// checkSpec returns a Denied error that names the fields of spec which c may not set. onEngines adds
// to the volume definitions in s.
func checkSpec(c *rights.Caller, s *store.Snapshot, spec proto.Message, onEngines ...*skep.VolumeDefinition) error {
	k := specCheck{caller: c, grants: c.Rights.GetGrants(), snapshot: s}
	k.definitions = sync.OnceValue(func() volumedefs.Definitions { return append(volumedefs.Known(s), onEngines...) })
	k.service, _ = spec.(*api.ServiceSpec)
	k.message("", spec.ProtoReflect())
	if len(k.violations) == 0 {
		return nil
	}
	if more := len(k.violations) - maxViolations; more > 0 {
		k.violations = append(k.violations[:maxViolations], fmt.Sprintf("and %d more", more))
	}
	return c.DenyWithout(strings.Join(k.violations, "; "), k.missing...)
}

func (k *specCheck) violate(path, format string, args ...any) {
	k.violations = append(k.violations, strings.TrimPrefix(path, ".")+" "+fmt.Sprintf(format, args...))
}

// refuse records something that no grant allows.
func (k *specCheck) refuse(path, why string) { k.violate(path, "%s and needs the admin role", why) }

// require records something that a grant allows, unless no admin could give it.
func (k *specCheck) require(path string, kind rights.GrantKind, value string) {
	grant := rights.Grant{Kind: kind, Value: value}
	if err := grant.CheckAddedTo(k.caller.Rights); err != nil {
		k.violate(path, "needs a grant that cannot be given (%v)", err)
		return
	}
	k.violate(path, "needs the grant %.300s", grant)
	if len(k.missing) < maxAdvised {
		k.missing = append(k.missing, grant)
	}
}

// message checks every field that m sets.
func (k *specCheck) message(path string, m protoreflect.Message) {
	if len(m.GetUnknown()) > 0 { // an engine may know them
		k.refuse(cmp.Or(path, "the spec"), "has fields that this manager does not know")
	}
	k.values(path, m.Interface())
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch path := path + "." + string(field.Name()); {
		case !m.Has(field), isPlaceholderSysctl(m, field):
		case !allowed(field):
			k.refuse(path, cmp.Or(whyRefused(field), "is not known to be safe"))
		case field.Message() == nil || field.IsMap():
		case field.IsList():
			list := m.Get(field).List()
			for j := range list.Len() {
				k.message(fmt.Sprintf("%s[%d]", path, j), list.Get(j).Message())
			}
		default:
			k.message(path, m.Get(field).Message())
		}
	}
}

// values checks the allowed fields of m that may not have every value.
func (k *specCheck) values(path string, m proto.Message) {
	switch m := m.(type) {
	case *api.ServiceSpec:
		k.annotations(m.GetAnnotations())
	case *api.NetworkSpec:
		k.annotations(m.GetAnnotations())
		k.driver("driver_config", m.GetDriverConfig(), model.OverlayDriver, model.EncryptedOption, state.MTUOption)
		k.driver("ipam.driver", m.GetIpam().GetDriver(), "default")
	case *api.SecretSpec:
		k.annotations(m.GetAnnotations())
		k.driver("templating", m.GetTemplating(), "golang")
	case *api.ConfigSpec:
		k.annotations(m.GetAnnotations())
		k.driver("templating", m.GetTemplating(), "golang")
	case *api.TaskSpec:
		k.logDriver(path+".log_driver", m.GetLogDriver())
	case *api.ContainerSpec:
		k.container(path, m)
	case *api.ContainerSpec_Ulimit:
		if slices.Contains([]string{"nice", "rtprio", "rttime"}, m.GetName()) {
			k.refuse(path, "raises the task's priority on the host")
		}
	case *api.Mount:
		k.mount(path, m)
	case *api.PortConfig:
		k.port(path, m)
	case *api.NetworkAttachmentConfig:
		k.network(path+".target", m.GetTarget())
	case *api.SecretReference:
		secret, _ := k.snapshot.Secrets.Get(m.GetSecretId())
		k.owned(path, secret)
	case *api.ConfigReference:
		config, _ := k.snapshot.Configs.Get(m.GetConfigId())
		k.owned(path, config)
	}
}

// annotations ties an object to one of the caller's stacks. The prefix keeps the caller from taking
// names that other stacks will need.
func (k *specCheck) annotations(a *api.Annotations) {
	switch stack := a.GetLabels()[model.StackLabel]; {
	case stack == "":
		k.violate("annotations.labels", "must set %s to one of the user's stacks", model.StackLabel)
	case k.caller.Deploys(stack) && !strings.HasPrefix(a.GetName(), stack+"_"):
		k.violate("annotations.name", "must start with %s_", stack)
	}
	k.labels("annotations.labels", a.GetLabels())
}

func (k *specCheck) labels(path string, labels map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		reserved := strings.HasPrefix(key, "com.docker.swarm.") || strings.HasPrefix(key, state.Prefix)
		switch path, value := fmt.Sprintf("%s.%.80s", path, key), labels[key]; {
		case key == model.StackLabel && value != "" && !k.caller.Deploys(value):
			k.require(path, rights.StackGrant, value)
		case key == state.DockerAPILabel && !k.grants.GetDockerApi():
			k.require(path, rights.DockerAPIGrant, "")
		case key == state.VersionOfLabel && !k.caller.MayName(value):
			k.refuse(path, "names an object of another stack")
		case key == state.LoopbackPortsLabel:
			ports, _ := state.ParseLoopbackPorts(value) // swarmd serves none of an invalid label
			for _, p := range ports {
				if !rights.MayPublish(k.grants, p.Published()) {
					k.require(path, rights.PortGrant, fmt.Sprintf("%d/tcp", p.Listen.Port()))
				}
			}
		case key == state.HostSettingsLabel:
			if !onlyRepeatsPorts(value) {
				k.refuse(path, "holds devices or other host settings, which amount to root on the node,")
			}
		case slices.Contains(state.AutoUpdateLabels(), key):
			k.refuse(path, "comes from x-skep.update, which can restore the stack's data,")
		case reserved && !allowedLabel(key):
			k.refuse(path, "is reserved")
		}
	}
}

// driver allows the default driver, also by its name, with the given options.
func (k *specCheck) driver(path string, d *api.Driver, name string, options ...string) {
	if d.GetName() != "" && d.GetName() != name {
		k.refuse(path+".name", "other than "+name+" could reach the host")
	}
	for _, option := range slices.Sorted(maps.Keys(d.GetOptions())) {
		if !slices.Contains(options, option) {
			k.refuse(fmt.Sprintf("%s.options.%.80s", path, option), "could reach the host or other stacks")
		}
	}
}

func (k *specCheck) logDriver(path string, d *api.Driver) {
	switch d.GetName() {
	case "json-file", "local", "none":
	case "":
		if len(d.GetOptions()) > 0 {
			k.refuse(path, "with options but no name could redirect the node's driver")
		}
	default:
		k.refuse(path, "other than json-file, local or none connects from the host")
	}
}

func (k *specCheck) container(path string, c *api.ContainerSpec) {
	k.labels(path+".labels", c.GetLabels())
	if c.GetOomScoreAdj() < 0 {
		k.refuse(path+".oom_score_adj", "below 0 makes the kernel kill the host's processes first")
	}
	for i, name := range c.GetCapabilityAdd() {
		if !rights.MayAddCapability(k.grants, name) {
			k.require(fmt.Sprintf("%s.capability_add[%d]", path, i), rights.CapabilityGrant, rights.CapabilityName(name))
		}
	}
	if foreignImage(k.caller, k.snapshot, c.GetImage()) {
		k.violate(path+".image", "is not a shipped image of the user's stacks")
	}
	if scope := missingLogin(k.caller, k.snapshot, c.GetImage()); scope != "" {
		k.require(path+".image", rights.RegistryGrant, scope)
	}
}

func (k *specCheck) port(path string, p *api.PortConfig) {
	switch {
	case p.GetPublishedPort() == 0:
		k.violate(path+".published_port", "must be a port that --allow-port grants, not one that the swarm chooses")
	case !rights.MayPublish(k.grants, p):
		protocol := strings.ToLower(p.GetProtocol().String())
		k.require(path+".published_port", rights.PortGrant, fmt.Sprintf("%d/%s", p.GetPublishedPort(), protocol))
	}
}

// network allows a granted network, and one that the caller could have created.
func (k *specCheck) network(path, target string) {
	n, ok := k.snapshot.Networks.Get(target)
	if !ok {
		n, ok = k.snapshot.Networks.Named(target)
	}
	// A network that does not exist yet could later be created for another stack.
	name := cmp.Or(store.NameOf(n), target)
	if slices.Contains(k.grants.GetNetworks(), name) {
		return
	}
	if !ok || checkSpec(k.caller, k.snapshot, n.GetSpec()) != nil {
		k.require(path, rights.NetworkGrant, name)
	}
}

func (k *specCheck) owned(path string, o store.Object) {
	if !k.caller.Deploys(rights.SubjectOf(o).Stack) {
		k.violate(path, "is not in the user's stacks: an admin can share it by setting its label %s", model.StackLabel)
	}
}
