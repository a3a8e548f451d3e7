package logins_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/logins"
	"skep/internal/images/registry"
	"skep/internal/testing/fakeregistry"
	"skep/manager/controlapi"
	"skep/model"
	"skep/store"
)

// offline is a registry that refuses connections, so that any login for it is stored unchecked.
const offline = "localhost:1"

type fixture struct {
	*testing.T
	*logins.Server
	store   *store.Store
	control *controlapi.Server
}

func newFixture(t *testing.T) fixture {
	s := store.NewLocal(store.Config{Now: time.Now, Freeze: true})
	control := controlapi.New(controlapi.Config{Store: s, NewID: func() string { return model.NewID(rand.Reader) }})
	return fixture{t, logins.New(logins.Config{Store: s, Now: time.Now}), s, control}
}

func (f fixture) login(scope, password string) {
	f.Helper()
	if _, err := f.Login(f.Context(), &skep.RegistryLoginRequest{Scope: scope, Username: "u", Password: password}); err != nil {
		f.Fatal(err)
	}
}

// deploy creates or updates a service, with a login of its own unless password is empty, and returns a
// new task of it.
func (f fixture) deploy(name, image, password string) *api.Task {
	f.Helper()
	c := &api.ContainerSpec{Image: image}
	if password != "" {
		c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: registry.Login{Username: "u", Password: password}.Encode("")}
	}
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name}, Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}},
		Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
	}
	var err error
	if old, ok := f.store.Read().Services.Named(name); ok {
		_, err = f.control.UpdateService(f.Context(), &api.UpdateServiceRequest{ServiceId: old.Id, ServiceVersion: old.Meta.Version, Spec: spec})
	} else {
		_, err = f.control.CreateService(f.Context(), &api.CreateServiceRequest{Spec: spec})
	}
	if err != nil {
		f.Fatal(err)
	}
	s, _ := f.store.Read().Services.Named(name)
	return &api.Task{ServiceId: s.Id, Spec: s.Spec.Task, DesiredState: api.TaskState_RUNNING}
}

func (f fixture) wantPassword(task *api.Task, want string) {
	f.Helper()
	sent := f.Attach(f.store.Read(), task).GetSpec().GetContainer()
	if got, _ := registry.ParseLogin(sent.GetPullOptions().GetRegistryAuth()); got.Password != want {
		f.Errorf("%s is pulled with %q, want %q", sent.Image, got.Password, want)
	}
}

func TestParseScope(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"Registry.Example:5000/Team/": "registry.example:5000/team", "localhost": "localhost", "[::1]:5000": "[::1]:5000",
		"https://index.docker.io/v1/": "docker.io", "registry-1.docker.io/team": "docker.io/team", "docker.io": "docker.io",
		"": "", "team": "", "a.example/web:1": "", "a.example//b": "", "http://a.example": "", "u:p@a.example": "",
		"a.example/\x1b": "", "a.example/" + strings.Repeat("b", 250): "",
	} {
		if got, err := logins.ParseScope(text); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestLongestScopeMatchesWholeElements(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.login(offline, "host")
	f.login(offline+"/shop", "shop")
	for image, want := range map[string]string{
		offline + "/shop/web:1": offline + "/shop", offline + "/shop": offline + "/shop", offline + "/shopping": offline,
		"localhost:10/shop/web": "", "localhost/shop": "", "shop": "", "": "",
	} {
		if got, ok := logins.ScopeFor(f.store.Read(), image); got != want || ok != (want != "") {
			t.Errorf("%s uses %q, want %q", image, got, want)
		}
	}
}

func TestNewestLoginWins(t *testing.T) {
	t.Parallel()
	f, image := newFixture(t), offline+"/web"
	first := f.deploy("web", image+":1", "own1")
	f.wantPassword(first, "own1")
	f.deploy("web", image+":2", "own2")
	f.wantPassword(first, "own2")

	f.login(offline, "stored1")
	f.wantPassword(first, "stored1")
	f.wantPassword(f.deploy("web", image+":3", ""), "stored1")
	f.wantPassword(f.deploy("web", image+":4", "own2"), "stored1")
	f.wantPassword(f.deploy("web", image+":4", "own3"), "own3")
	f.wantPassword(f.deploy("new", image, "own4"), "own4")
	f.wantPassword(f.deploy("plain", image, ""), "stored1")
	f.wantPassword(first, "own3")

	f.login(offline, "stored2")
	f.wantPassword(first, "stored2")
	f.wantPassword(f.deploy("elsewhere", "localhost:2/web", ""), "")
	if _, err := f.Logout(t.Context(), &skep.RegistryLogoutRequest{Scope: offline}); err != nil {
		t.Fatal(err)
	}
	f.wantPassword(first, "own3")

	// A task of the previous spec never gets the login for the service's new registry.
	f.deploy("web", "localhost:2/web", "other")
	f.wantPassword(first, "own3")
}

func TestOnlyTasksThatPullGetTheStoredLogin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.login(offline, "stored")
	task := f.deploy("web", offline+"/web", "")
	task.Status = &api.TaskStatus{State: api.TaskState_RUNNING}
	f.wantPassword(task, "")
	task.Status, task.DesiredState = nil, api.TaskState_SHUTDOWN
	f.wantPassword(task, "")
}

func TestBadLoginsChangeNothing(t *testing.T) {
	t.Parallel()
	f, r := newFixture(t), fakeregistry.New(t, fakeregistry.Behavior{Password: "right"})
	f.login(r.Host, "right")
	for want, request := range map[string]*skep.RegistryLoginRequest{
		"refuses this login":    {Username: "u", Password: "wrong"},
		"user name must":        {Password: "right"},
		"password must":         {Username: "u", Password: strings.Repeat("x", logins.MaxPassword+1)},
		"give either":           {Username: "u", Helper: "h"},
		"invalid helper":        {Helper: "../h"},
		"not found in the PATH": {Helper: "skep-test-missing"},
	} {
		request.Scope = r.Host
		if _, err := f.Login(t.Context(), request); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	f.wantPassword(f.deploy("web", r.Host+"/web", ""), "right")

	for i := range 99 {
		f.login(fmt.Sprint(offline, "/", i), "x")
	}
	f.login(offline+"/0", "replaced")
	_, err := f.Login(t.Context(), &skep.RegistryLoginRequest{Scope: offline, Username: "u", Password: "x"})
	if model.KindOf(err) != model.Exhausted {
		t.Errorf("login 101: got %v", err)
	}
}

func TestHelperPrograms(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	f := newFixture(t)
	for _, test := range []struct{ name, script, err string }{
		{"fails", `echo no such account; exit 1`, `docker-credential-fails: exit status 1: "no such account"`},
		{"blurts", `echo '{"Secret":"hush"}'; exit 1`, "docker-credential-blurts: exit status 1;"},
		{"babbles", `echo hush`, "its output is not a login"},
		{"works", `read -r host; echo "{\"Username\":\"u\",\"Secret\":\"$1 $host\"}"`, ""},
	} {
		if err := os.WriteFile(filepath.Join(dir, "docker-credential-"+test.name), []byte("#!/bin/sh\n"+test.script), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err := f.Login(t.Context(), &skep.RegistryLoginRequest{Scope: offline + "/web", Helper: test.name})
		if text := fmt.Sprint(err); (err == nil) != (test.err == "") || !strings.Contains(text, test.err) || strings.Contains(text, "hush") {
			t.Errorf("%s: got %v, want %q", test.name, err, test.err)
		}
	}
	task := f.deploy("web", offline+"/web", "")
	f.Fetch(t.Context(), f.store.Read(), task)
	f.wantPassword(task, "get "+offline)
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	f, r := newFixture(t), fakeregistry.New(t, fakeregistry.Behavior{Password: "old"})
	f.deploy("overridden", r.Host+"/b/web", "old")
	f.login(r.Host+"/a", "old")
	f.login(offline, "unknown")
	r.Set(fakeregistry.Behavior{Password: "new"})
	f.login(r.Host+"/b", "new")
	f.deploy("web", r.Host+"/web", "expired")
	f.deploy("api", r.Host+"/api", "expired")
	f.deploy("fine", r.Host+"/a/fine", "new")

	want := fmt.Sprintf("[{%s/a [] <nil>} {%[1]s [api web] <nil>}]", r.Host)
	if got := fmt.Sprint(f.Refusals(t.Context(), f.store.Read())); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	_, before := r.Counts()
	got := fmt.Sprint(f.Refusals(t.Context(), f.store.Read()))
	if _, after := r.Counts(); got != want || after != before {
		t.Errorf("a second report made %d requests and is %s", after-before, got)
	}
}

func TestPeriodicReportsRarelyRunAHelper(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var runs int
		var failure error
		s := store.NewLocal(store.Config{Now: time.Now})
		server := logins.New(logins.Config{Store: s, Now: time.Now, RunHelper: func(context.Context, string, string) (registry.Login, error) {
			runs++
			return registry.Login{Username: "u", Password: fmt.Sprint(runs)}, failure
		}})
		// An address, because a host name would tie the resolver to the fake time of this test.
		if _, err := server.Login(t.Context(), &skep.RegistryLoginRequest{Scope: "127.0.0.1:1", Helper: "h"}); err != nil {
			t.Fatal(err)
		}
		// watch makes a report every 15 seconds, and returns the runs of the helper and the reports with a refusal.
		watch := func(d time.Duration) (ran, refused int) {
			before := runs
			for range d / (15 * time.Second) {
				refused += len(server.PeriodicRefusals(t.Context(), s.Read()))
				time.Sleep(15 * time.Second)
			}
			return runs - before, refused
		}
		if ran, refused := watch(2 * time.Hour); ran > 4 || ran < 3 || refused != 0 {
			t.Errorf("in two hours, the helper ran %d times and failed in %d reports", ran, refused)
		}
		failure = errors.New("no network")
		watch(15 * time.Second)
		failure = nil
		if _, refused := watch(30 * time.Minute); refused > 1 {
			t.Errorf("a single failure was in %d more reports", refused)
		}
		failure = errors.New("no key")
		watch(2 * time.Hour)
		if ran, refused := watch(2 * time.Hour); ran != 4 || refused != 480 {
			t.Errorf("a broken helper ran %d times in two hours, and failed in %d reports", ran, refused)
		}
		failure = nil
		if len(server.Refusals(t.Context(), s.Read()))+len(server.PeriodicRefusals(t.Context(), s.Read())) != 0 {
			t.Error("a report on request did not notice the repair")
		}
	})
}

func TestResolveImageFallsBackToTheStoredLogin(t *testing.T) {
	t.Parallel()
	f, r := newFixture(t), fakeregistry.New(t, fakeregistry.Behavior{Password: "right"})
	resolves := func(ctx context.Context, password string) bool {
		request := &skep.ResolveImageRequest{Image: r.Host + "/web"}
		if password != "" {
			request.RegistryAuth = registry.Login{Username: "u", Password: password}.Encode("")
		}
		found, err := f.ResolveImage(ctx, request)
		if err != nil || found.Unreachable {
			t.Fatalf("got %v, %v", found, err)
		}
		return found.Digest == fakeregistry.Digest(0)
	}
	if resolves(t.Context(), "") || !resolves(t.Context(), "right") {
		t.Error("without a stored login, only the caller's must work")
	}
	f.login(r.Host, "right")
	if !resolves(t.Context(), "") || !resolves(t.Context(), "expired") {
		t.Error("the stored login was not used")
	}
}
