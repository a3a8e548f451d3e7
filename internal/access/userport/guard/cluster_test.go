package guard_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/access/userport/guard"
	"skep/internal/engine/nodelink"
	"skep/internal/images/registry"
	"skep/internal/testing/testcluster"
)

// user calls a follower, so that its writes are forwarded.
type user struct {
	api.ControlClient
	t    *testing.T
	ctx  context.Context
	conn grpc.ClientConnInterface
}

func connect(c *testcluster.Cluster, caller *rights.Caller) user {
	conn := rights.Conn{ClientConnInterface: c.Machine(c.Others(c.AwaitLeader())[0]).Socket()}
	return user{api.NewControlClient(conn), c.T(), rights.With(c.T().Context(), caller), conn}
}

func (u user) must(_ proto.Message, err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

func (u user) want(code codes.Code, part string) func(proto.Message, error) {
	return func(_ proto.Message, err error) {
		u.t.Helper()
		if status.Code(err) != code || !strings.Contains(status.Convert(err).Message(), part) {
			u.t.Errorf("got %v, want %v with %q", err, code, part)
		}
	}
}

func (u user) service(name string) *api.Service {
	u.t.Helper()
	r, err := u.ListServices(u.ctx, &api.ListServicesRequest{Filters: &api.ListServicesRequest_Filters{Names: []string{name}}})
	if len(r.GetServices()) != 1 {
		u.t.Fatalf("service %s: %v, %v", name, r, err)
	}
	return r.Services[0]
}

func (u user) update(old *api.Service, spec *api.ServiceSpec) (proto.Message, error) {
	return u.UpdateService(u.ctx, &api.UpdateServiceRequest{ServiceId: old.Id, ServiceVersion: old.Meta.Version, Spec: spec})
}

func send[T any](stream grpc.ClientStreamingClient[skep.StackPart, T], parts []*skep.StackPart) (*T, error) {
	for _, part := range parts {
		if stream.Send(part) != nil {
			break // CloseAndRecv returns the reason
		}
	}
	return stream.CloseAndRecv()
}

func (u user) apply(parts []*skep.StackPart) (proto.Message, error) {
	stream, err := skep.NewStacksClient(u.conn).Apply(u.ctx)
	u.must(nil, err)
	return send(stream, parts)
}

func (u user) plan(parts []*skep.StackPart) (*skep.StackPlan, error) {
	stream, err := skep.NewStacksClient(u.conn).Plan(u.ctx)
	u.must(nil, err)
	return send(stream, parts)
}

// stackOf returns a stack with a network, a secret, a config and the service NAME_web.
func stackOf(t *testing.T, name, service string) []*skep.StackPart {
	spec := guard.Service(t, name, name+"_web", fmt.Sprintf(`replicated{replicas:1} task{networks{target:"%s_net"}
		container{env:"COLOR=%[1]s-env" secrets{secret_name:"%[1]s_key" file{name:"k" uid:"0" gid:"0"}}}}`, name))
	data := []byte(name + "-data")
	return []*skep.StackPart{
		{Part: &skep.StackPart_Options{Options: &skep.StackOptions{Name: name, Services: []string{name + "_web"}}}},
		{Part: &skep.StackPart_Network{Network: &api.NetworkSpec{Annotations: guard.In(name, name+"_net")}}},
		{Part: &skep.StackPart_Secret{Secret: &api.SecretSpec{Annotations: guard.In(name, name+"_key"), Data: data}}},
		{Part: &skep.StackPart_Config{Config: &api.ConfigSpec{Annotations: guard.In(name, name+"_conf"), Data: data}}},
		{Part: &skep.StackPart_Service{Service: &skep.StackService{Spec: guard.Merged(t, spec, service)}}},
	}
}

func withStacks(t *testing.T, f func(c *testcluster.Cluster, admin, ci user)) {
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.NoChecks() // container tasks cannot run here
		c.Managers(2)
		admin, ci := connect(c, rights.Admin("root")), connect(c, guard.Deployer(&skep.Grants{Ports: []string{"80"}}))
		admin.must(admin.apply(stackOf(c.T(), "bank", `endpoint{ports{target_port:80 published_port:80}}`)))
		ci.must(ci.apply(stackOf(c.T(), "shop", "")))
		c.Wait(time.Second)
		f(c, admin, ci)
	})
}

func TestEveryWritePathChecksTheResultingSpec(t *testing.T) {
	withStacks(t, func(c *testcluster.Cluster, admin, ci user) {
		t := c.T()
		const bind, grant = `task{container{mounts{source:"/" target:"/host"}}}`, "--allow-bind-add /"
		denied := ci.want(codes.PermissionDenied, grant)
		denied(ci.CreateService(ci.ctx, &api.CreateServiceRequest{Spec: guard.Service(t, "shop", "shop_x", "global{}"+bind)}))
		denied(ci.apply(stackOf(t, "shop", bind)))
		web := ci.service("shop_web")
		clean, withBind := web.Spec, guard.Merged(t, proto.CloneOf(web.Spec), bind)
		denied(ci.update(web, withBind))
		if plan, err := ci.plan(stackOf(t, "shop", bind)); !strings.Contains(fmt.Sprint(plan.GetProblems()), grant) {
			t.Errorf("the plan does not report the denial: %v, %v", plan, err)
		}
		if !proto.Equal(ci.service("shop_web").Spec, clean) {
			t.Error("a denied write changed the service")
		}

		// A new image would get the mount that an admin added, and so would a rollback.
		ci.must(ci.RemoveService(ci.ctx, &api.RemoveServiceRequest{ServiceId: web.Id}))
		admin.must(admin.CreateService(admin.ctx, &api.CreateServiceRequest{Spec: withBind}))
		c.Wait(time.Second)
		denied(ci.update(ci.service("shop_web"), guard.Merged(t, proto.CloneOf(withBind), `task{container{image:"other"}}`)))
		ci.must(ci.update(ci.service("shop_web"), clean))
		c.Wait(time.Second)
		web = ci.service("shop_web")
		denied(ci.UpdateService(ci.ctx, &api.UpdateServiceRequest{
			ServiceId: web.Id, ServiceVersion: web.Meta.Version, Spec: clean, Rollback: api.UpdateServiceRequest_PREVIOUS,
		}))

		moved := proto.CloneOf(clean)
		moved.Annotations = guard.In("bank", "shop_web")
		ci.want(codes.PermissionDenied, "--stack-add bank")(ci.update(web, moved))
		ci.want(codes.PermissionDenied, "--stack-add bank")(ci.apply(stackOf(t, "bank", "")))
	})
}

// volumeMount returns a mount in text format. With a device, it defines the volume as that host folder.
func volumeMount(source, device string) string {
	if device != "" {
		device = fmt.Sprintf(`volume_options{driver_config{options[{key:"o" value:"bind"}, {key:"device" value:%q}]}}`, device)
	}
	return fmt.Sprintf(`task{container{mounts{type:VOLUME source:%q target:"/data" %s}}}`, source, device)
}

func (u user) create(stack, name, text string) (*api.CreateServiceResponse, error) {
	spec := guard.Service(u.t, stack, name, "replicated{replicas:1}"+text)
	return u.CreateService(u.ctx, &api.CreateServiceRequest{Spec: spec})
}

func TestDefinedVolumeNeedsAGrant(t *testing.T) {
	withStacks(t, func(c *testcluster.Cluster, admin, _ user) {
		t, ci := c.T(), connect(c, guard.Deployer(&skep.Grants{Exec: true}))
		denied := ci.want(codes.PermissionDenied, "--allow-volume-add shop_host")
		byName := volumeMount("shop_host", "")
		admin.must(admin.create("shop", "shop_backup", volumeMount("shop_host", "/srv")))
		admin.must(admin.create("shop", "shop_slots", volumeMount("shop_part-{{.Task.Slot}}", "/srv")))
		denied(ci.create("shop", "shop_x", byName))
		for _, name := range []string{"shop_backup", "shop_slots"} {
			admin.must(admin.RemoveService(admin.ctx, &api.RemoveServiceRequest{ServiceId: admin.service(name).Id}))
		}
		c.Wait(time.Minute)
		denied(ci.create("shop", "shop_x", byName))
		denied(ci.create("shop", "shop_host", volumeMount("{{.Service.Name}}", "")))
		denied(ci.apply(stackOf(t, "shop", byName)))
		denied(ci.apply(stackOf(t, "shop", volumeMount("shop_host", "/srv"))))
		ci.want(codes.PermissionDenied, "shop_part-7")(ci.create("shop", "shop_x", volumeMount("shop_part-7", "")))
		ci.must(ci.create("shop", "shop_other", volumeMount("shop_part-old", "")))

		// An admin's mount by name is not the user's to enter or to bring back.
		admin.must(admin.create("shop", "shop_x", byName))
		c.Wait(time.Second)
		x := ci.service("shop_x")
		denied(skep.NewOneOffClient(ci.conn).Run(ci.ctx, &skep.RunRequest{ServiceId: x.Id}))
		exec := &skep.ExecRequest{Task: &skep.TaskSelector{ServiceId: x.Id}, Command: &skep.ExecCommand{Argv: []string{"ls"}}}
		_, err := nodelink.Exec(ci.ctx, skep.NewTunnelClient(ci.conn), exec)
		denied(nil, err)
		clean := guard.Service(t, "shop", "shop_x", "replicated{replicas:1}")
		ci.must(ci.update(x, clean))
		c.Wait(time.Second)
		x = ci.service("shop_x")
		denied(ci.UpdateService(ci.ctx, &api.UpdateServiceRequest{
			ServiceId: x.Id, ServiceVersion: x.Meta.Version, Spec: clean, Rollback: api.UpdateServiceRequest_PREVIOUS,
		}))

		ci = connect(c, guard.Deployer(&skep.Grants{Volumes: []string{"shop_host"}}))
		ci.must(ci.apply(stackOf(t, "shop", byName)))
		ci.must(ci.apply(stackOf(t, "shop", volumeMount("shop_host", "/srv"))))
		ci.want(codes.PermissionDenied, "an admin must first deploy")(ci.apply(stackOf(t, "shop", volumeMount("shop_host", "/"))))
	})
}

func TestVolumeOfADeployUserCannotBeDefinedLater(t *testing.T) {
	withStacks(t, func(c *testcluster.Cluster, admin, ci user) {
		t, users := c.T(), skep.NewUsersClient(admin.conn)
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		admin.must(nil, err)
		csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
		admin.must(nil, err)
		csr = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})
		admin.must(users.CreateUser(admin.ctx, &skep.CreateUserRequest{Name: "ci", Rights: guard.Deployer(nil).Rights, Csr: csr}))
		ci.must(ci.create("shop", "shop_x", volumeMount("shop_host", "")))

		const advice = "swarmctl user update ci --allow-volume-add shop_host"
		refused, defined := admin.want(codes.FailedPrecondition, advice), volumeMount("shop_host", "/srv")
		refused(admin.create("tools", "tools_backup", defined))
		refused(admin.apply(stackOf(t, "tools", defined)))
		if plan, err := admin.plan(stackOf(t, "tools", defined)); !strings.Contains(fmt.Sprint(plan.GetProblems()), advice) {
			t.Errorf("the plan does not report the refusal: %v, %v", plan, err)
		}
		granted := guard.Deployer(&skep.Grants{Volumes: []string{"shop_host"}}).Rights
		admin.must(users.UpdateUser(admin.ctx, &skep.UpdateUserRequest{Name: "ci", Rights: granted}))
		admin.must(admin.create("tools", "tools_backup", defined))
	})
}

func TestCheckOfAForwardNeedsTheGrant(t *testing.T) {
	withStacks(t, func(_ *testcluster.Cluster, _, ci user) {
		check := &skep.ForwardRequest{Task: &skep.TaskSelector{ServiceId: ci.service("shop_web").Id}, Port: 80, Check: true}
		_, err := nodelink.Forward(ci.ctx, skep.NewTunnelClient(ci.conn), check)
		ci.want(codes.PermissionDenied, "swarmctl user update ci --allow-exec")(nil, err)
	})
}

func TestSharedNetworkCannotBeRemoved(t *testing.T) {
	withStacks(t, func(c *testcluster.Cluster, admin, _ user) {
		spec := &api.NetworkSpec{Annotations: &api.Annotations{Name: "proxy"}}
		created, err := admin.CreateNetwork(admin.ctx, &api.CreateNetworkRequest{Spec: spec})
		admin.must(created, err)
		ci := connect(c, guard.Deployer(&skep.Grants{Networks: []string{"proxy"}}))
		ci.want(codes.PermissionDenied, "outside the user's stacks")(
			ci.RemoveNetwork(ci.ctx, &api.RemoveNetworkRequest{NetworkId: created.Network.Id}))
		ci.must(ci.apply(stackOf(c.T(), "shop", `task{networks{target:"proxy"}}`)))
	})
}

// everything returns the text of all lists and of the events so far.
func (u user) everything(serviceIDs ...string) string {
	var text strings.Builder
	add := func(m proto.Message, err error) {
		u.t.Helper()
		u.must(m, err)
		fmt.Fprintln(&text, m)
	}
	add(u.ListServices(u.ctx, &api.ListServicesRequest{}))
	add(u.ListTasks(u.ctx, &api.ListTasksRequest{}))
	add(u.ListNetworks(u.ctx, &api.ListNetworksRequest{}))
	add(u.ListSecrets(u.ctx, &api.ListSecretsRequest{}))
	add(u.ListConfigs(u.ctx, &api.ListConfigsRequest{}))
	add(u.ListNodes(u.ctx, &api.ListNodesRequest{}))
	add(u.ListClusters(u.ctx, &api.ListClustersRequest{}))
	add(skep.NewServiceInsightClient(u.conn).Convergence(u.ctx, &skep.ConvergenceRequest{ServiceIds: serviceIDs}))
	since := timestamppb.New(time.Now().Add(-time.Hour))
	events, err := skep.NewEventsClient(u.conn).Stream(u.ctx, &skep.EventsRequest{Since: since, NoFollow: true})
	u.must(nil, err)
	for m, err := events.Recv(); err == nil; m, err = events.Recv() {
		add(m, nil)
	}
	return text.String()
}

func TestRolesSeeOnlyTheirPart(t *testing.T) {
	withStacks(t, func(c *testcluster.Cluster, admin, ci user) {
		t, bank := c.T(), admin.service("bank_web")
		token := c.Swarm().GetRootCa().GetJoinTokens().GetWorker()
		all := []string{"bank_web", "bank_net", "bank_key", bank.Id, "bank-env", "bank-data", token, "shop_web", "shop-env"}
		for name, test := range map[string]struct {
			user  user
			shown string
		}{
			"admin":  {admin, strings.Join(all, " ")},
			"read":   {connect(c, guard.Reader()), "bank_web bank_net bank_key shop_web " + bank.Id},
			"deploy": {ci, "shop_web shop-env"},
		} {
			text := test.user.everything(bank.Id)
			for _, part := range all {
				want := strings.Contains(test.shown, part)
				if strings.Contains(text, part) != want {
					t.Errorf("%s: want %s shown: %t", name, part, want)
				}
			}
		}

		ci.want(codes.NotFound, "not found")(ci.GetService(ci.ctx, &api.GetServiceRequest{ServiceId: bank.Id}))
		ci.want(codes.NotFound, "not found")(ci.update(bank, guard.Service(t, "shop", "shop_x", "global{}")))
		ci.want(codes.NotFound, "not found")(ci.RemoveService(ci.ctx, &api.RemoveServiceRequest{ServiceId: bank.Id}))
		const conflict = "in use by service [hidden] ([hidden])"
		clashing := stackOf(t, "shop", `endpoint{ports{target_port:80 published_port:80}}`)
		ci.want(codes.InvalidArgument, conflict)(ci.apply(clashing))
		if plan, err := ci.plan(clashing); !strings.Contains(fmt.Sprint(plan), conflict) {
			t.Errorf("got the plan %v, %v", plan, err)
		}

		var answers []string
		for _, guess := range []string{"bank-data", "wrong"} {
			parts := stackOf(t, "shop", "")[:3]
			parts[2].GetSecret().Annotations.Name, parts[2].GetSecret().Data = "bank_key", []byte(guess)
			answers = append(answers, fmt.Sprint(ci.plan(parts)))
		}
		if answers[0] != answers[1] {
			t.Errorf("a plan confirms the content of another stack's secret: %q", answers)
		}
	})
}

func TestWatchIsFiltered(t *testing.T) {
	withStacks(t, func(c *testcluster.Cluster, admin, ci user) {
		entry := &api.WatchRequest_WatchEntry{Kind: "service", Action: api.WatchActionKind_WATCH_ACTION_REMOVE}
		watch, err := api.NewWatchClient(ci.conn).Watch(ci.ctx, &api.WatchRequest{Entries: []*api.WatchRequest_WatchEntry{entry}})
		ci.must(nil, err)
		ci.must(watch.Recv())
		for _, name := range []string{"bank_web", "shop_web"} {
			admin.must(admin.RemoveService(admin.ctx, &api.RemoveServiceRequest{ServiceId: admin.service(name).Id}))
		}
		if m, err := watch.Recv(); !strings.Contains(fmt.Sprint(m), "shop_web") {
			c.T().Errorf("the first message is %v, %v; want the removal of shop_web", m, err)
		}
	})
}

func TestLoginOfAnotherUserPullsOnlyItsRepository(t *testing.T) {
	withStacks(t, func(c *testcluster.Cluster, admin, ci user) {
		stack := func(image, user string) []*skep.StackPart {
			if user == "" {
				return stackOf(c.T(), "shop", fmt.Sprintf(`task{container{image:%q}}`, image))
			}
			auth := registry.Login{Username: user, Password: "password"}.Encode("localhost:1")
			const spec = `task{container{image:%q pull_options{registry_auth:%q}}}`
			return stackOf(c.T(), "shop", fmt.Sprintf(spec, image, auth))
		}
		denied := ci.want(codes.PermissionDenied, "--allow-registry-add localhost:1/bank")
		admin.must(admin.apply(stack("localhost:1/shop:1", "admin")))
		ci.must(ci.apply(stack("localhost:1/shop:2", "")))
		denied(ci.apply(stack("localhost:1/bank", "")))
		web := ci.service("shop_web")
		denied(ci.update(web, guard.Merged(c.T(), proto.CloneOf(web.Spec), `task{container{image:"localhost:1/bank"}}`)))

		granted := connect(c, guard.Deployer(&skep.Grants{Registries: []string{"localhost:1/blog"}}))
		granted.must(granted.apply(stack("localhost:1/blog", "")))
		ci.must(ci.apply(stack("localhost:1/bank", "ci")))
		ci.must(ci.apply(stack("localhost:1/shop", "ci")))
	})
}
