package guard

import (
	"context"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/access/rights"
	"skep/model"
	"skep/store"
)

// The methods that are not for admins only.
const (
	forEveryone = `CA/GetRootCACertificate Health/Check Local/Status Logs/SubscribeLogs Watch/Watch Events/Stream
		Control/GetNode Control/ListNodes Control/GetCluster Control/ListClusters Control/GetTask Control/ListTasks
		Control/GetService Control/ListServices Control/ListServiceStatuses Control/GetNetwork Control/ListNetworks
		Control/GetSecret Control/ListSecrets Control/GetConfig Control/ListConfigs Control/GetVolume Control/ListVolumes
		Insight/ExplainTask Insight/ExplainService ServiceInsight/Convergence Tunnel/Stats VolumeClaims/ListClaims
		StackHistory/ListRevisions StackHistory/DiffRevision Schedules/ListSchedules Users/WhoAmI DataBackups/ListBackups
		Images/ListImages ImageUpdates/ListImageUpdates`
	forRead = `Insight/Addresses Insight/ClusterHealth Maintenance/ListMoves Takeover/Status EngineDisks/ListDisks
		VolumeClaims/PreviewEviction Registries/ListLogins NetworkChecks/CheckNetwork LocalVolumes/ListLocalVolumes
		DataBackups/GetBackupPlan`
	forDeploy = `Control/CreateService Control/UpdateService Control/RemoveService Control/RemoveTask
		Control/CreateNetwork Control/RemoveNetwork Control/CreateSecret Control/UpdateSecret Control/RemoveSecret
		Control/CreateConfig Control/UpdateConfig Control/RemoveConfig Rollout/Pause Rollout/Resume
		Stacks/Plan Stacks/Apply Previews/PreviewUpdate Deploys/ListDeploys Deploys/CancelDeploy SiteChecks/CheckSites
		StackOperations/OperateStack Preparations/PullImages Preparations/ListComposeImages ImageHistory/GetImageHistory
		StackHistory/ReadRevision StackHistory/FinishRevision StackHistory/RemoveRevisions
		Registries/ResolveImage Schedules/RunJob Schedules/SuspendJob JobRuns/StopRun
		Images/ListImageNodes Images/FindImage Images/UploadLayer Images/CommitImage`
	forExec = `Tunnel/Exec Tunnel/Forward OneOff/Run HeldJobs/CreateHeldJob HeldJobs/StartHeldJob JobStreams/Attach
		FileCopies/ListReplicas FileCopies/Copy`
)

// Deployer returns a caller who deploys the stack shop.
func Deployer(grants *skep.Grants) *rights.Caller {
	granted := &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop"}, Grants: grants}
	return &rights.Caller{Name: "ci", Rights: granted}
}

// Reader returns a caller of the read role.
func Reader() *rights.Caller {
	return &rights.Caller{Name: "viewer", Rights: &skep.Rights{Role: skep.Rights_READ}}
}

func allMethods() (methods []string) {
	for _, pkg := range []protoreflect.FullName{"docker.swarmkit.v1", "skep.v1"} {
		protoregistry.GlobalFiles.RangeFilesByPackage(pkg, func(file protoreflect.FileDescriptor) bool {
			for i := range file.Services().Len() {
				service := file.Services().Get(i)
				for j := range service.Methods().Len() {
					methods = append(methods, "/"+string(service.FullName())+"/"+string(service.Methods().Get(j).Name()))
				}
			}
			return true
		})
	}
	return methods
}

type idleStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s idleStream) Context() context.Context { return s.ctx }

func TestEveryMethodHasARule(t *testing.T) {
	t.Parallel()
	for _, method := range allMethods() {
		if featuregate.RPCOf(method).Audience == rights.Unlisted {
			t.Errorf("%s has no rule: give it a row in internal/access/featuregate", method)
		}
	}
}

func TestEveryRoleAgainstEveryMethod(t *testing.T) {
	t.Parallel()
	g := &Guard{Store: store.NewLocal(store.Config{})}
	roles := []struct {
		caller  *rights.Caller
		methods []string
	}{
		{rights.Admin("root"), nil},
		{&rights.Caller{Name: "no role"}, nil},
		{Reader(), []string{forEveryone, forRead}},
		{rights.ReadSocket(), []string{forEveryone, forRead}},
		{Deployer(nil), []string{forEveryone, forDeploy}},
		{Deployer(&skep.Grants{Exec: true}), []string{forEveryone, forDeploy, forExec}},
	}
	for _, role := range roles {
		ctx, permitted := rights.With(t.Context(), role.caller), strings.Fields(strings.Join(role.methods, " "))
		for _, method := range append(allMethods(), "/skep.v1.Future/Method") {
			want := !role.caller.Restricted() || slices.Contains(permitted, method[strings.LastIndex(method, ".")+1:])
			ran := 0
			_, unaryErr := g.Unary(ctx, &emptypb.Empty{}, &grpc.UnaryServerInfo{FullMethod: method},
				func(_ context.Context, req any) (any, error) { ran++; return req, nil })
			streamErr := g.Stream(nil, idleStream{ctx: ctx}, &grpc.StreamServerInfo{FullMethod: method},
				func(any, grpc.ServerStream) error { ran++; return nil })
			served := ran == 2 && unaryErr == nil && streamErr == nil
			denied := ran == 0 && model.KindOf(unaryErr) == model.Denied && model.KindOf(streamErr) == model.Denied
			if served != want || denied == want {
				t.Errorf("%s calls %s: got %v and %v, want it served: %t", role.caller.Name, method, unaryErr, streamErr, want)
			}
		}
	}
}

func TestAdminsPassWithoutAllocating(t *testing.T) {
	g, ctx := &Guard{}, rights.With(t.Context(), rights.Admin("root"))
	info, request := &grpc.UnaryServerInfo{}, &emptypb.Empty{}
	handler := func(_ context.Context, req any) (any, error) { return req, nil }
	if n := testing.AllocsPerRun(10, func() { g.Unary(ctx, request, info, handler) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
