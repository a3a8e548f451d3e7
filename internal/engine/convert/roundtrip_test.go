package convert

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	"skep/api"
	"skep/model"
)

// generator fills every field of a Docker type with a random non-zero value, so a field that the
// conversion drops, or that a new version of the API module adds, breaks the round trip.
type generator struct{ t *rapid.T }

// omitted lists the fields that deliberately do not read back.
var omitted = []string{
	"TaskSpec.PluginSpec", "TaskSpec.NetworkAttachmentSpec", "Mount.ImageOptions", // rejected
	"Mount.ClusterOptions",                                               // has no fields
	"CAConfig.SigningCACert", "CAConfig.SigningCAKey", "SecretSpec.Data", // write-only
	"CreateRequest.ConfigOnly", // always a local network
}

// alternatives lists the fields of which exactly one may be set.
var alternatives = map[string][]string{
	"ServiceMode":     {"Replicated", "Global", "ReplicatedJob", "GlobalJob"},
	"GenericResource": {"NamedResourceSpec", "DiscreteResourceSpec"},
	"CredentialSpec":  {"Config", "File", "Registry"},
	"ConfigReference": {"File", "Runtime"},
	"AccessMode":      {"MountVolume", "BlockVolume"},
}

// enumValues repeats the names from Docker's API reference, independently of the tables under test.
var enumValues = map[string]string{
	"FailureAction":          "pause continue rollback",
	"UpdateOrder":            "stop-first start-first",
	"ResolutionMode":         "vip dnsrr",
	"IPProtocol":             "tcp udp sctp",
	"PortConfigPublishMode":  "ingress host",
	"RestartPolicyCondition": "none on-failure any",
	"RuntimeType":            "container",
	"Isolation":              "default process hyperv",
	"SeccompMode":            "default unconfined custom",
	"AppArmorMode":           "default disabled",
	"Type":                   "bind volume tmpfs npipe cluster",
	"Consistency":            "consistent cached delegated",
	"Propagation":            "rprivate private rshared shared rslave slave",
	"NodeRole":               "worker manager",
	"NodeAvailability":       "active pause drain",
	"ExternalCAProtocol":     "cfssl",
	"Availability":           "active pause drain",
	"Scope":                  "single multi",
	"SharingMode":            "none readonly onewriter all",
}

func (g generator) fill(v reflect.Value) {
	n, name := rapid.IntRange(1, 250).Draw(g.t, "n"), v.Type().Name()
	addr := netip.AddrFrom4([4]byte{10, 0, byte(n), 0})
	switch kind := v.Kind(); {
	case name == "Addr":
		v.Set(reflect.ValueOf(addr))
	case name == "Prefix":
		v.Set(reflect.ValueOf(netip.PrefixFrom(addr, 24)))
	case kind == reflect.String:
		values := strings.Fields(cmp.Or(enumValues[name], fmt.Sprint("s", n)))
		v.SetString(values[n%len(values)])
	case kind == reflect.Bool:
		v.SetBool(n%2 == 1)
	case kind == reflect.Pointer:
		v.Set(g.value(v.Type().Elem()).Addr())
	case kind == reflect.Slice:
		for range 1 + n%2 {
			v.Set(reflect.Append(v, g.value(v.Type().Elem())))
		}
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(g.value(v.Type().Key()), g.value(v.Type().Elem()))
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			i := slices.Index(alternatives[name], field.Name)
			if !slices.Contains(omitted, name+"."+field.Name) && (i < 0 || i == n%len(alternatives[name])) {
				g.fill(value)
			}
		}
	default:
		v.Set(reflect.ValueOf(n).Convert(v.Type()))
	}
}

func (g generator) value(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	g.fill(v)
	return v
}

func roundTrip[T any](t *testing.T, there func(*T) (T, error)) {
	t.Run(reflect.TypeFor[T]().String(), rapid.MakeCheck(func(t *rapid.T) {
		want := generator{t}.value(reflect.TypeFor[T]()).Interface().(T)
		if got, err := there(&want); err != nil || !reflect.DeepEqual(got, want) {
			gotJSON, _ := json.Marshal(got)
			wantJSON, _ := json.Marshal(want)
			t.Fatalf("error %v\n got %s\nwant %s", err, gotJSON, wantJSON)
		}
	}))
}

func TestSpecsReadBackAsWritten(t *testing.T) {
	roundTrip(t, func(s *swarm.ServiceSpec) (swarm.ServiceSpec, error) {
		spec, err := ParseServiceSpec(*s)
		return ServiceSpec(spec), err
	})
	roundTrip(t, func(s *swarm.NodeSpec) (swarm.NodeSpec, error) {
		spec, err := ParseNodeUpdate(nil, *s)
		return Node(&api.Node{Spec: spec}).Spec, err
	})
	roundTrip(t, func(s *swarm.Spec) (swarm.Spec, error) {
		spec, err := ParseSwarmUpdate(nil, *s)
		return swarmSpec(spec), err
	})
	roundTrip(t, func(s *swarm.SecretSpec) (swarm.SecretSpec, error) {
		return Secret(&api.Secret{Spec: ParseSecretSpec(*s)}).Spec, nil
	})
	roundTrip(t, func(s *swarm.ConfigSpec) (swarm.ConfigSpec, error) {
		return Config(&api.Config{Spec: ParseConfigSpec(*s)}).Spec, nil
	})
	roundTrip(t, func(r *volume.CreateRequest) (volume.CreateRequest, error) {
		spec, err := ParseVolumeSpec(*r)
		v := Volume(&api.Volume{Spec: spec})
		return volume.CreateRequest{ClusterVolumeSpec: &v.ClusterVolume.Spec, Driver: v.Driver, DriverOpts: v.Options, Labels: v.Labels, Name: v.Name}, err
	})
	roundTrip(t, func(r *network.CreateRequest) (network.CreateRequest, error) {
		r.Scope, r.EnableIPv4 = SwarmScope, new(true)
		spec, err := ParseNetworkSpec(*r)
		n := Network(&api.Network{Spec: spec})
		return network.CreateRequest{
			Name: n.Name, Driver: n.Driver, Scope: n.Scope, EnableIPv4: &n.EnableIPv4, EnableIPv6: &n.EnableIPv6, IPAM: &n.IPAM,
			Internal: n.Internal, Attachable: n.Attachable, Ingress: n.Ingress, ConfigFrom: &n.ConfigFrom, Options: n.Options, Labels: n.Labels,
		}, err
	})
}

func TestScalingKeepsTheStoredTaskSpec(t *testing.T) {
	old := &api.ServiceSpec{
		Networks: []*api.NetworkAttachmentConfig{{Target: "legacy"}},
		Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{
			PidsLimit:   5,
			Healthcheck: &api.HealthConfig{Interval: durationpb.New(0)},
			Mounts:      []*api.Mount{{Type: api.Mount_TMPFS, TmpfsOptions: &api.Mount_TmpfsOptions{Options: "exec"}}},
		}}},
	}
	spec := ServiceSpec(old)
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))}
	got, err := ParseServiceUpdate(old, spec)
	if err != nil || !proto.Equal(got.Task, old.Task) || len(got.Networks) != 1 || got.GetReplicated().GetReplicas() != 3 {
		t.Fatalf("got %v, %v", got, err)
	}
}

func TestNewPlacementKeepsTheStoredContainerSpec(t *testing.T) {
	old := &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{
		Mounts: []*api.Mount{{Type: api.Mount_TMPFS, TmpfsOptions: &api.Mount_TmpfsOptions{Options: "null"}}},
	}}}}
	spec := ServiceSpec(old)
	spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==manager"}}
	got, err := ParseServiceUpdate(old, spec)
	if err != nil || !proto.Equal(got.Task.GetContainer(), old.Task.GetContainer()) || len(got.Task.Placement.Constraints) != 1 {
		t.Fatalf("got %v, %v", got, err)
	}
}

// FuzzServiceSpec checks that whatever is accepted survives being read and written back.
func FuzzServiceSpec(f *testing.F) {
	f.Add(`{"TaskTemplate":{"ContainerSpec":{"Secrets":[null],"Configs":[{}],"Ulimits":[null],"DNSConfig":{"Nameservers":[""]}}}}`)
	f.Add(`{"Mode":{"ReplicatedJob":{}},"TaskTemplate":{"ContainerSpec":{"Mounts":[{"TmpfsOptions":{"Options":[["a"]]}}]},"Placement":{"Preferences":[{}]}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var in swarm.ServiceSpec
		if json.Unmarshal([]byte(text), &in) != nil {
			return
		}
		spec, err := ParseServiceSpec(in)
		if model.KindOf(err) == model.Invalid {
			return
		}
		if again, err := ParseServiceUpdate(spec, ServiceSpec(spec)); err != nil || !proto.Equal(again, spec) {
			t.Fatalf("%v became %v, %v", spec, again, err)
		}
	})
}
