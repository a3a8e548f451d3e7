package apply_test

import (
	"slices"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/pin"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
)

// newHostFixture returns a swarm with one node, which is recorded to meet the needs of h.
func newHostFixture(t *testing.T, h state.HostSettings) stacktest.Fixture {
	f := stacktest.New(t, 1)
	f.Report("n0")
	f.EditRecord("n0", func(r *pair.Record) { r.Needs.Met = state.NeedSetOf(h.Needs()) })
	ingress := &api.NetworkSpec{Annotations: &api.Annotations{Name: "ingress"}, Ingress: true}
	if _, err := f.Control(f.Store).CreateNetwork(t.Context(), &api.CreateNetworkRequest{Spec: ingress}); err != nil {
		t.Fatal(err)
	}
	return f
}

func withHostSettings(name string, h state.HostSettings) *skep.StackPart {
	part := stacktest.ServicePart(stacktest.ContainerService(name, "web", 1))
	part.GetService().HostSettingsComplete = true
	state.SetHostSettings(part.GetService().Spec.Task.GetContainer(), h)
	return part
}

// write stores a service without following its tasks, which would wait for their recreation.
func write(t *testing.T, f stacktest.Fixture, part *skep.StackPart) {
	t.Helper()
	if _, err := f.NewDeployment(f.Request([]*skep.StackPart{part}), f.Store).Apply(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func onAddress(port, protocol string) state.HostSettings {
	return state.HostSettings{Ports: []state.HostPort{{Address: "192.0.2.7", Published: port, Target: 53, Protocol: protocol}}}
}

func TestChangeOfOnlyAPortOnOneAddressIsStored(t *testing.T) {
	t.Parallel()
	before, after := onAddress("53", "udp"), onAddress("5353", "udp")
	f := newHostFixture(t, before)
	write(t, f, withHostSettings("dns", before))
	write(t, f, withHostSettings("dns", after))
	dns, _ := f.Store.Read().Services.Named("dns")
	if got := state.HostSettingsText(dns.Spec.Task); got != after.String() {
		t.Errorf("got the settings %s, want %s", got, after)
	}
}

func TestPortOnOneAddressConflictsWithTheMesh(t *testing.T) {
	t.Parallel()
	mesh := stacktest.ServicePart(stacktest.ContainerService("mesh", "web", 1))
	mesh.GetService().Spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 53, TargetPort: 53, Protocol: api.PortConfig_UDP}}}
	dns := withHostSettings("dns", onAddress("53", "udp"))

	f := newHostFixture(t, onAddress("53", "udp"))
	write(t, f, dns)
	stacktest.ExpectRefusal(t, f.MustPlan(dns, mesh), `already in use by service "dns"`)

	f = newHostFixture(t, onAddress("53", "udp"))
	write(t, f, mesh)
	write(t, f, withHostSettings("dns", onAddress("53", "tcp")))
	stacktest.ExpectRefusal(t, f.MustPlan(mesh, dns), `already in use by service "mesh"`)
}

func TestRenamedServiceInheritsItsPortOnOneAddress(t *testing.T) {
	t.Parallel()
	h := onAddress("53", "udp")
	f := newHostFixture(t, h)
	write(t, f, withHostSettings("old", h))
	r := f.Request([]*skep.StackPart{withHostSettings("new", h)})
	r.Options.Prune, r.Options.Handover = true, true
	plan, err := f.Plan(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	stacktest.ExpectWarning(t, plan, "it stops before new starts, because both use port 53/udp")
}

func TestPrivilegedServiceRunsWithoutAnAbsentDevice(t *testing.T) {
	t.Parallel()
	same := state.Device{Source: "/dev/apex_0", Target: "/dev/apex_0", Permissions: "rwm"}
	renamed := state.Device{Source: "/dev/apex_0", Target: "/dev/tpu", Permissions: "rwm"}
	listed := state.HostSettings{Privileged: true, Devices: []state.Device{same}}
	without := state.HostSettings{Privileged: true}
	lacks := []*skep.NodeNeeds{{NodeId: "n0", Lacking: []string{"device /dev/apex_0"}}}
	for name, c := range map[string]struct {
		deployed *state.HostSettings
		written  state.HostSettings
		answers  []*skep.NodeNeeds
		leftOut  bool
	}{
		"absent":                     {written: listed, answers: lacks, leftOut: true},
		"present":                    {written: listed, answers: []*skep.NodeNeeds{{NodeId: "n0"}}},
		"with another path":          {written: state.HostSettings{Privileged: true, Devices: []state.Device{renamed}}, answers: lacks},
		"not privileged":             {written: state.HostSettings{Devices: listed.Devices}, answers: lacks},
		"unplugged":                  {deployed: &listed, written: listed, answers: lacks},
		"plugged in later":           {deployed: &without, written: listed, answers: []*skep.NodeNeeds{{NodeId: "n0"}}},
		"no answer":                  {written: listed},
		"no answer, left out before": {deployed: &without, written: listed, leftOut: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newHostFixture(t, without)
			if c.deployed != nil {
				f = newHostFixture(t, *c.deployed)
				write(t, f, withHostSettings("nvr", *c.deployed))
			}
			part := withHostSettings("nvr", c.written)
			part.GetService().MountFacts = &skep.MountFacts{Needs: c.answers}
			r := f.Request([]*skep.StackPart{part})
			r.LeaveOutAbsentDevices(f.Store.Read())
			want := c.written.Devices
			if c.leftOut {
				want = nil
				plan, err := f.Plan(t.Context(), r)
				if err != nil || len(plan.Problems) > 0 {
					t.Fatalf("got the plan %v, %v", plan, err)
				}
				stacktest.ExpectWarning(t, plan, "it runs without device /dev/apex_0")
			}
			if got := state.HostSettingsOf(r.Services[0].Spec.Task).Devices; !slices.Equal(got, want) {
				t.Errorf("got the devices %v, want %v", got, want)
			}
		})
	}
}

func TestPrivilegedServiceStaysWhenAnotherNodeHasItsAbsentDevice(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	f.Report("n0")
	f.Report("n1")
	h := state.HostSettings{Privileged: true}
	f.EditRecord("n0", func(r *pair.Record) { r.Needs.Met = state.NeedSetOf(h.Needs()) })
	deployed := withHostSettings("nvr", h)
	pin.Add(deployed.GetService().Spec.Task, "n0")
	write(t, f, deployed)

	h.Devices = []state.Device{{Source: "/dev/dri", Target: "/dev/dri", Permissions: "rwm"}}
	answers := []*skep.NodeNeeds{{NodeId: "n0", Lacking: []string{"device /dev/dri"}}, {NodeId: "n1"}}
	for _, c := range []struct {
		constraints []string
		node        string
		devices     []state.Device
	}{
		{node: "n0"},
		{constraints: []string{"node.hostname==n1"}, node: "n1", devices: h.Devices},
	} {
		part := withHostSettings("nvr", h)
		part.GetService().MountFacts = &skep.MountFacts{Needs: answers}
		part.GetService().Spec.Task.Placement = &api.Placement{Constraints: c.constraints}
		r := f.Request([]*skep.StackPart{part})
		r.LeaveOutAbsentDevices(f.Store.Read())
		r.PinHostServices(f.Store.Read())
		task := r.Services[0].Spec.Task
		if devices := state.HostSettingsOf(task).Devices; pin.Node(task) != c.node || !slices.Equal(devices, c.devices) {
			t.Errorf("constraints %v: got node %q with %v, want %q with %v", c.constraints, pin.Node(task), devices, c.node, c.devices)
		}
	}
}
