package plan_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// setEngine gives a node a version of Docker. With a known backend, it also gets a swarmd that reports that.
func setEngine(t *testing.T, f stacktest.Fixture, id, version string, backend skep.HostNetwork_FirewallBackend) {
	t.Helper()
	if backend != skep.HostNetwork_UNKNOWN {
		f.Report(id)
	}
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		n = proto.CloneOf(n)
		n.Description.Hostname = id
		n.Description.Engine = &api.EngineDescription{
			EngineVersion: version, Plugins: []*api.PluginDescription{{Type: "Network", Name: model.OverlayDriver}},
		}
		if err := tx.Update(n); err != nil || backend == skep.HostNetwork_UNKNOWN {
			return err
		}
		return collection.HostNetworks().Put(tx, &skep.HostNetwork{NodeId: id + "d", FirewallBackend: backend})
	}); err != nil {
		t.Fatal(err)
	}
}

// meshService publishes port 8080, unless target is 0.
func meshService(name string, target uint32) *skep.StackPart {
	spec := stacktest.ContainerService(name, "web:1", 2)
	if target != 0 {
		spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 8080, TargetPort: target}}}
	}
	return stacktest.ServicePart(spec)
}

func TestChangedTargetBesideNftables(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		other   string // the version of n0, which has iptables
		backend skep.HostNetwork_FirewallBackend
		refusal string
	}{
		"no nftables":      {"29.7.2", skep.HostNetwork_IPTABLES, ""},
		"before the fault": {"28.5.2", skep.HostNetwork_NFTABLES, ""},
		"after the fault":  {"29.8.0", skep.HostNetwork_NFTABLES, ""},
		"both":             {"29.7.2", skep.HostNetwork_NFTABLES, "n0 (Docker 29.7.2) would close it, and the nftables backend of n1"},
		"without a swarmd": {"29.1.3", skep.HostNetwork_UNKNOWN, "which n1 may have"},
		"that, after it":   {"29.10.2", skep.HostNetwork_UNKNOWN, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := withIngress(t)
			setEngine(t, f, "n0", c.other, skep.HostNetwork_IPTABLES)
			setEngine(t, f, "n1", "29.10.2", c.backend)
			f.MustApply(meshService("web", 80))
			if c.refusal == "" {
				stacktest.ExpectWarning(t, f.MustPlan(meshService("web", 81)), "")
				f.MustApply(meshService("web", 81))
				return
			}
			stacktest.ExpectRefusal(t, f.MustPlan(meshService("web", 81)), c.refusal)
			renamed := f.Request([]*skep.StackPart{meshService("www", 81)})
			renamed.Options.Prune, renamed.Options.Handover = true, true
			plan, err := f.Plan(t.Context(), renamed)
			if err != nil {
				t.Fatal(err)
			}
			stacktest.ExpectRefusal(t, plan, "from 8080:80 to 8080:81")
			web, _ := f.Store.Read().Services.Named("web")
			_, err = f.Control(f.Store).UpdateService(t.Context(), &api.UpdateServiceRequest{
				ServiceId: web.Id, ServiceVersion: web.Meta.Version, Spec: meshService("web", 81).GetService().Spec,
			})
			if err == nil || !strings.Contains(err.Error(), "first deploy without that port") {
				t.Errorf("an update of the service returned %v", err)
			}
			f.MustApply(meshService("web", 0))
			f.MustApply(meshService("web", 81))
		})
	}
}

func TestEarlierTargetWhenNftablesAppears(t *testing.T) {
	t.Parallel()
	f := withIngress(t)
	setEngine(t, f, "n0", "29.7.2", skep.HostNetwork_IPTABLES)
	setEngine(t, f, "n1", "29.10.2", skep.HostNetwork_IPTABLES)
	f.MustApply(meshService("web", 80))
	f.MustApply(meshService("web", 81))
	update := meshService("web", 81)
	update.GetService().Spec.Task.GetContainer().Image = "web:2"
	stacktest.ExpectWarning(t, f.MustPlan(update), "")
	setEngine(t, f, "n1", "29.10.2", skep.HostNetwork_NFTABLES)
	stacktest.ExpectWarning(t, f.MustPlan(update), "n0 (Docker 29.7.2) will close that port")
	_, err := f.Control(f.Store).UpdateService(t.Context(), rollbackOf(f, "web"))
	if err == nil || !strings.Contains(err.Error(), "from 8080:81 to 8080:80") {
		t.Errorf("a rollback returned %v", err)
	}
}

func rollbackOf(f stacktest.Fixture, name string) *api.UpdateServiceRequest {
	svc, _ := f.Store.Read().Services.Named(name)
	return &api.UpdateServiceRequest{
		ServiceId: svc.Id, ServiceVersion: svc.Meta.Version, Spec: svc.Spec, Rollback: api.UpdateServiceRequest_PREVIOUS,
	}
}

func TestPlanNamesAPortThatEqualsItsTarget(t *testing.T) {
	t.Parallel()
	f := withIngress(t)
	setEngine(t, f, "n0", "29.10.2", skep.HostNetwork_IPTABLES)
	setEngine(t, f, "n1", "29.10.2", skep.HostNetwork_IPTABLES)
	stacktest.ExpectWarning(t, f.MustPlan(meshService("web", 8080)), "")
	setEngine(t, f, "n1", "29.10.2", skep.HostNetwork_NFTABLES)
	stacktest.ExpectWarning(t, f.MustPlan(meshService("web", 8080)), "its tasks on n1 refuse connections to 8080:8080")
	stacktest.ExpectWarning(t, f.MustPlan(meshService("web", 80)), "")
	elsewhere := meshService("web", 8080)
	elsewhere.GetService().Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==n0"}}
	stacktest.ExpectWarning(t, f.MustPlan(elsewhere), "")
}
