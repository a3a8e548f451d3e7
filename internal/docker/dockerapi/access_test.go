package dockerapi_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/docker/dockerapi"
	"skep/internal/testing/testcluster"
)

func deployer() *rights.Caller {
	return &rights.Caller{Name: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop"}}}
}

// as returns a client whose requests come from caller.
func (c client) as(caller *rights.Caller) client {
	handler := c.handler
	c.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(rights.With(r.Context(), caller)))
	})
	return c
}

// emptySwarm finds nothing.
type emptySwarm struct{ grpc.ClientConnInterface }

func (emptySwarm) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.NotFound, "not found")
}

func TestEveryRoleAgainstEveryRoute(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var engineCalls atomic.Int32
	engine := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		engineCalls.Add(1)
		fmt.Fprint(w, "{}")
	})}
	go engine.Serve(listener)
	defer engine.Close()
	var reported int
	handler := dockerapi.New(dockerapi.Config{
		Conn: emptySwarm{}, Engine: socket, Denied: func(context.Context, string, error) { reported++ },
	})

	requests := []string{
		"GET /containers/json", "POST /containers/create", "POST /exec/x/start", "GET /containers/x/archive",
		"GET /images/get", "POST /build", "POST /networks/x/connect", "POST /plugins/pull", "GET /future",
	}
	engineRoutes := slices.Clone(requests)
	for _, pattern := range dockerapi.Patterns() {
		if pattern != "/" {
			requests = append(requests, strings.NewReplacer("{id}", "shop_x", "{path...}", "_/json", "{$}", "").Replace(pattern))
		}
	}
	reads := func(request string) bool {
		return strings.HasPrefix(request, "GET") && !slices.Contains(engineRoutes, request) &&
			!strings.Contains(request, "unlockkey") && !strings.Contains(request, "distribution")
	}
	deploys := func(request string) bool {
		kind := strings.Split(request, "/")[1]
		inStack := slices.Contains([]string{"services", "secrets", "configs", "networks", "distribution"}, kind)
		return reads(request) || inStack && !slices.Contains(engineRoutes, request) && !strings.Contains(request, "prune")
	}
	for _, role := range []struct {
		caller *rights.Caller
		may    func(request string) bool
	}{
		{&rights.Caller{Name: "no role"}, func(string) bool { return false }},
		{rights.ReadSocket(), reads},
		{deployer(), deploys},
		{rights.Admin("root"), func(string) bool { return true }},
	} {
		for _, request := range requests {
			method, path, _ := strings.Cut(request, " ")
			w, before := httptest.NewRecorder(), reported
			r := httptest.NewRequest(method, "/v1.44"+path+"?until=1", nil)
			client{handler: handler}.as(role.caller).handler.ServeHTTP(w, r)
			denied := w.Code == http.StatusForbidden
			if denied == role.may(request) || denied != (reported > before) {
				t.Errorf("%s sends %s: got %d %s and %d reports", role.caller.Name, request, w.Code, w.Body, reported-before)
			}
		}
		reached := engineCalls.Swap(0) > 0
		if reached == role.caller.Restricted() {
			t.Errorf("%s reached the engine: %t", role.caller.Name, reached)
		}
	}
}

func TestDeployRoleThroughTheDockerAPI(t *testing.T) {
	withManager(t, func(c *testcluster.Cluster, admin client) {
		const labels = `"Labels":{"com.docker.stack.namespace":"shop"}`
		service := func(task string) string {
			return `POST /services/create {"Name":"shop_app",` + labels + `,"TaskTemplate":{` + task + `}}`
		}
		const image = `"ContainerSpec":{"Image":"localhost:1/app","Env":["A=b"],"Privileges":{}}`
		admin.expect("POST /services/create "+webSpec, 201, "")
		admin.expect(`POST /networks/create {"Name":"proxy","Driver":"overlay"}`, 201, "")
		ci := admin.as(deployer())
		ci.expect(`POST /networks/create {"Name":"shop_net","Driver":"overlay","IPAM":{},`+labels+`}`, 201, "")
		ci.expect(`POST /networks/create {"Name":"shop_local","Driver":"bridge",`+labels+`}`, 403, "admin role")
		ci.expect(service(image+`,"Networks":[{"Target":"proxy"}]`), 403, "--allow-network-add proxy")
		ci.expect(service(image+`,"Networks":[{"Target":"missing"}]`), 403, "--allow-network-add missing")
		ci.expect(service(`"ContainerSpec":{"Image":"a","CapabilityAdd":["ALL"]}`), 403, "capability_add")
		ci.expect(service(image+`,"Networks":[{"Target":"shop_net"}]`), 201, "")
		c.Wait(time.Second)
		ci.update("shop_app", 200, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
		ci.expect("GET /services/shop_app", 200, `"A=b"`)
		ci.expect("GET /services/web", 404, "service web not found")
		ci.expect("GET /info", 200, `"ControlAvailable":true`)
		c.Wait(time.Second)
		randomID := regexp.MustCompile(`\b[0-9a-z]{25}\b`) // can contain "web" by chance
		for _, target := range []string{"/services", "/tasks", "/networks", fmt.Sprint("/events?until=", time.Now().Unix())} {
			body := ci.expect("GET "+target, 200, "shop")
			withoutIDs := randomID.ReplaceAllString(body, "")
			if strings.Contains(withoutIDs, "web") || strings.Contains(withoutIDs, "proxy") {
				t.Errorf("%s shows another stack: %s", target, body)
			}
		}
		reader := admin.as(rights.ReadSocket())
		reader.expect("GET /services/shop_app", 200, `"A=[hidden]"`)
		reader.expect("GET /swarm", 200, `"JoinTokens":{"Worker":"[hidden]","Manager":"[hidden]"}`)
	})
}
