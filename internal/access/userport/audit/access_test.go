package audit

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/access/rights"
	"skep/internal/engine/inputshim"
	"skep/internal/state"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

func TestUnlistedMethodIsRecordedWithoutFlooding(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := store.NewLocal(store.Config{})
		l := newLog(s)
		l.entries.size, l.accesses.size = 1, accessBurst+1
		request(t, l, s, "ann", put("web", "x"))
		call := func(method string) {
			l.Guard(allowAll{}).Unary(rights.With(t.Context(), rights.Admin("ann")), nil,
				&grpc.UnaryServerInfo{FullMethod: method}, func(context.Context, any) (any, error) { return nil, nil })
		}
		for range 100 {
			call("/skep.v1.Future/Method")
			call(api.Control_ListServices_FullMethodName)
		}
		time.Sleep(accessInterval)
		call("/skep.v1.Future/Method")
		all := entries(t, l, nil)
		last := all[len(all)-1]
		if len(all) != 2+accessBurst || last.Action != "Future/Method" || last.Omitted != 100-accessBurst {
			t.Errorf("got %v", all)
		}
	})
}

// A new field that looks like a credential must be recorded by credentialIn, or be listed here with a reason.
func TestRoutineMethodsReturnNoOtherCredential(t *testing.T) {
	t.Parallel()
	const (
		// credentialIn finds these, or their method strips them or stores a change.
		recorded = `GetUnlockKey:GetUnlockKeyResponse.unlock_key CreateToken:CreateDashboardTokenResponse.token
			GetCluster:JoinTokens ListClusters:JoinTokens UpdateCluster:JoinTokens Watch:JoinTokens`
		redacted = ` PullOptions CAConfig.signing_ca_key RootCA.ca_key RootRotation.ca_key EncryptionKey SecretSpec.data`
		public   = ` DashboardToken.id DashboardToken.name IndexEntry LogAttr CredentialSpec VolumeSecret
			NodeTLSInfo.cert_issuer_public_key BackupPlan.key_holders`
	)
	known := strings.Fields(recorded + redacted + public)
	suspect := regexp.MustCompile(`(?i)token|key|passw|auth|credential|\.secret$|SecretSpec\.data`)
	var seen map[protoreflect.FullName]bool
	var walk func(method string, m protoreflect.MessageDescriptor)
	walk = func(method string, m protoreflect.MessageDescriptor) {
		if seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			field := m.Fields().Get(i)
			name := string(m.Name()) + "." + string(field.Name())
			isText := field.Kind() == protoreflect.StringKind || field.Kind() == protoreflect.BytesKind
			isKnown := slices.ContainsFunc(known, func(entry string) bool {
				entry = strings.TrimPrefix(entry, method+":")
				return entry == name || entry == string(m.Name())
			})
			if field.Message() != nil {
				walk(method, field.Message())
			} else if isText && !m.IsMapEntry() && suspect.MatchString(name) && !isKnown {
				t.Errorf("%s may return the credential %s without an entry", method, name)
			}
		}
	}
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				m := methods.Get(j)
				if name := "/" + string(m.Parent().FullName()) + "/" + string(m.Name()); featuregate.RPCOf(name).Audit == featuregate.Routine {
					seen = map[protoreflect.FullName]bool{}
					walk(string(m.Name()), m.Output())
				}
			}
		}
		return true
	})
}

// otherLeader is a leader on another manager. reply answers each entry.
type otherLeader struct {
	rpc.Leadership
	grpc.ClientConnInterface
	reply func(*skep.AuditEntry) error
}

func (otherLeader) Leader() (rpc.LeaderInfo, <-chan struct{}) { return rpc.LeaderInfo{Addr: "m2"}, nil }

func (o otherLeader) Connect(rpc.LeaderInfo) (grpc.ClientConnInterface, error) { return o, nil }

func (o otherLeader) Invoke(_ context.Context, _ string, request, _ any, _ ...grpc.CallOption) error {
	return o.reply(request.(*skep.RecordAuditEntryRequest).GetEntry())
}

func TestAccessesWaitForTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start, stored := time.Now(), make(chan *skep.AuditEntry, 2)
		l := newLog(nil)
		l.leadership = otherLeader{reply: func(e *skep.AuditEntry) error {
			if time.Since(start) < time.Hour {
				time.Sleep(rpc.LeaderWait)
				return status.Error(codes.Unavailable, "the disk is full")
			}
			stored <- e
			return nil
		}}
		go l.Run(t.Context())
		l.Accessed(t.Context(), "first", "")
		l.Accessed(t.Context(), "second", "")
		if waited := time.Since(start); waited != rpc.LeaderWait {
			t.Errorf("two requests waited for %v", waited)
		}
		for _, want := range []string{"first", "second"} {
			if e := <-stored; e.Action != want || e.Time.AsTime().Sub(start) != rpc.LeaderWait {
				t.Errorf("got %v, want %s with its own time", e, want)
			}
		}
	})
}

func TestHiddenTargets(t *testing.T) {
	t.Parallel()
	in := func(stack, name string) *api.Annotations {
		return &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: stack}}
	}
	s := store.NewLocal(store.Config{})
	for _, o := range []store.Object{
		&api.Service{Id: "0123456789", Spec: &api.ServiceSpec{Annotations: in("bank", "bank_db")}},
		&api.Service{Id: "own", Spec: &api.ServiceSpec{Annotations: in("shop", "shop_web")}},
		&api.Service{Id: "plain", Spec: &api.ServiceSpec{Annotations: in("", "proxy")}},
		&api.Task{Id: "task", ServiceId: "0123456789"},
		&api.Secret{Id: "secret", Spec: &api.SecretSpec{Annotations: in("bank", "bank_key")}},
		&api.Network{Id: "network", Spec: &api.NetworkSpec{Annotations: in("", "proxy")}},
	} {
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
			t.Fatal(err)
		}
	}
	type filters = api.ListServicesRequest_Filters
	list := func(f *filters) proto.Message { return &api.ListServicesRequest{Filters: f} }
	const db = "service bank_db of stack bank"
	ci := &rights.Caller{Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop"}}}
	for request, want := range map[proto.Message]string{
		&api.RemoveServiceRequest{ServiceId: "0123456789"}:                               db,
		&api.GetServiceRequest{ServiceId: "bank_db"}:                                     db,
		&api.GetServiceRequest{ServiceId: "proxy"}:                                       "service proxy",
		&api.GetServiceRequest{ServiceId: "own"}:                                         "",
		&api.GetServiceRequest{ServiceId: "missing"}:                                     "",
		&api.GetSecretRequest{SecretId: "bank_key"}:                                      "secret bank_key of stack bank",
		&api.GetNetworkRequest{NetworkId: "proxy"}:                                       "",
		&skep.ExecRequest{Task: &skep.TaskSelector{ServiceId: "0123456789"}}:             db,
		&api.SubscribeLogsRequest{Selector: &api.LogSelector{TaskIds: []string{"task"}}}: db,
		list(nil): "",
		list(&filters{Names: []string{"shop_web", "bank_db"}}):    db,
		list(&filters{IdPrefixes: []string{"01234567"}}):          db,
		list(&filters{IdPrefixes: []string{"0"}}):                 "",
		list(&filters{Labels: in("bank", "").Labels}):             "stack bank",
		list(&filters{Labels: in("", "").Labels}):                 "",
		list(&filters{Labels: map[string]string{"team": "bank"}}): "",
	} {
		if got := hiddenTarget(ci, s.Read(), request); got != want {
			t.Errorf("%T %[1]v: got %q, want %q", request, got, want)
		}
	}
}

func TestOneOffTaskShowsOnlyItsProgram(t *testing.T) {
	t.Parallel()
	for container, want := range map[*api.ContainerSpec]string{
		{Args: []string{"pg_dump", "hunter2"}}:                       `program "pg_dump"`,
		{Args: []string{"mysql -phunter2"}}:                          `program "mysql"`,
		{Command: []string{"/bin/login"}, Args: []string{"hunter2"}}: `program "/bin/login"`,
		{Command: inputshim.Wrap(nil), Args: []string{"psql"}}:       `program "psql"`,
		{Args: []string{"-phunter2"}}:                                "",
		{Args: []string{"PASSWORD=hunter2", "mysql"}}:                "",
	} {
		job := &api.Service{Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Labels: map[string]string{state.OneOffLabel: "db"}},
			Mode:        &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
		}}
		if got := details([]store.Change{{New: job}}); got != want {
			t.Errorf("%v: got %q, want %q", container, got, want)
		}
	}
}
