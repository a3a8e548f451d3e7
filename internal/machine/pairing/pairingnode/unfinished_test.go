package pairingnode

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"skep/internal/engine/localengine"
)

// What an engine reports about its swarm.
const (
	stoppedWhenActive  = `{"LocalNodeState":"active"}`
	stoppedWhenPending = `{"LocalNodeState":"pending"}`
	agentHasFailed     = `{"LocalNodeState":"error","Error":"the agent has failed"}`
	awaitsCertificate  = `{"LocalNodeState":"pending","RemoteManagers":[{"Addr":"127.0.0.1:1"}]}`
	awaitsSession      = `{"LocalNodeState":"pending","NodeID":"paired","RemoteManagers":[{"Addr":"127.0.0.1:1"}]}`
	inNoSwarm          = `{"LocalNodeState":"inactive"}`
)

// halfwayEngine is an engine in the middle of a leave or a join, with the swarmd that is paired with the node "paired".
type halfwayEngine struct {
	Node

	swarm string
	// certified is the node whose certificate the engine has, if any.
	certified string
	// joinsAt is the address of the manager that a running join has named, if any.
	joinsAt string
	// joinedDrained and leaveRecorded are what swarmd has stored.
	joinedDrained, leaveRecorded bool
	runsTask, leaveTimesOut      bool

	dir, manager string
	mu           sync.Mutex
	events       []string
}

func (e *halfwayEngine) EngineID() string             { return "paired" }
func (e *halfwayEngine) JoinedDrained() (bool, error) { return e.joinedDrained, nil }

func (e *halfwayEngine) DialManager() (*grpc.ClientConn, string, error) {
	accept := func(context.Context, string, any, any, *grpc.ClientConn, grpc.UnaryInvoker, ...grpc.CallOption) error {
		return nil
	}
	conn, err := grpc.NewClient("passthrough:///"+e.manager, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(accept))
	return conn, e.manager, err
}

func (e *halfwayEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch _, path, _ := strings.Cut(r.URL.Path[1:], "/"); {
	case path == "info":
		fmt.Fprintf(w, `{"DockerRootDir":%q,"Swarm":%s}`, e.dir, e.swarm)
	case path == "containers/json" && e.runsTask:
		fmt.Fprintf(w, `[{"Id":"c","Names":["/web.1.t"],"Labels":{%q:"t",%q:"web"}}]`, localengine.TaskIDLabel, localengine.ServiceNameLabel)
	case path == "swarm/leave":
		e.events = append(e.events, "leave")
		if e.leaveTimesOut {
			http.Error(w, `{"message":"context deadline exceeded"}`, http.StatusInternalServerError)
			return
		}
		e.swarm = inNoSwarm
		_ = os.RemoveAll(filepath.Join(e.dir, "swarm"))
	default:
		fmt.Fprint(w, "[]")
	}
}

func (e *halfwayEngine) stopTasks(_ context.Context, nodeID string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.events = append(e.events, "stop the tasks of "+nodeID)
	e.runsTask = e.runsTask && nodeID == ""
	return nil
}

func (e *halfwayEngine) history() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Join(e.events, ", ")
}

// start returns a link that has had a problem for long enough to act on it.
func (e *halfwayEngine) start(t *testing.T) *Link {
	t.Helper()
	e.dir, e.manager = t.TempDir(), startManager(t)
	stored, err := json.Marshal(storedMembership{RemoteAddr: e.joinsAt, JoinInProgress: e.joinsAt != ""})
	files := fstest.MapFS{"swarm/docker-state.json": {Data: stored}}
	if e.certified != "" {
		files["swarm/certificates/"+certificateFile] = &fstest.MapFile{Data: certificateOf(t, e.certified)}
	}
	if err := errors.Join(err, os.CopyFS(e.dir, files)); err != nil {
		t.Fatal(err)
	}
	engine, log := startFakeEngine(t, e.ServeHTTP), slog.New(slog.DiscardHandler)
	repair := &Repair{Engine: engine, Log: log, Edit: func(func(*PendingRepair) bool) error { return nil }}
	if e.leaveRecorded {
		repair.store(t.Context(), PendingRepair{Began: time.Now()})
	}
	return &Link{
		Engine: engine, Node: e, Repair: repair, StopTasks: e.stopTasks, Checked: func(bool) {}, Log: log,
		failingSince: time.Now().Add(-time.Hour),
	}
}

func startManager(t *testing.T) string {
	t.Helper()
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.EnableHTTP2 = true
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// startDeadManager returns the address of a server that completes no TLS handshake.
func startDeadManager(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func certificateOf(t *testing.T, nodeID string) []byte {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{Subject: pkix.Name{CommonName: nodeID}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func TestEngineThatCannotFinishLeavesAgain(t *testing.T) {
	t.Parallel()
	slow, dead := startManager(t), startDeadManager(t)
	for name, c := range map[string]struct {
		engine *halfwayEngine
		want   string
	}{
		"a leave has timed out":         {&halfwayEngine{swarm: stoppedWhenActive, certified: "paired", leaveRecorded: true}, "leave"},
		"before the first session":      {&halfwayEngine{swarm: stoppedWhenPending, certified: "paired", leaveRecorded: true}, "leave"},
		"its agent has then failed":     {&halfwayEngine{swarm: agentHasFailed, certified: "paired", leaveRecorded: true}, "leave"},
		"it was to become a new node":   {&halfwayEngine{swarm: stoppedWhenActive, certified: "later", leaveRecorded: true}, "leave"},
		"the operator's leave":          {&halfwayEngine{swarm: stoppedWhenActive, certified: "paired", runsTask: true}, "stop the tasks of paired, leave"},
		"a first join has failed late":  {&halfwayEngine{swarm: agentHasFailed, joinsAt: slow, joinedDrained: true}, "leave"},
		"a second join has failed late": {&halfwayEngine{swarm: agentHasFailed, joinsAt: slow, certified: "paired"}, "leave"},
		"its manager has died":          {&halfwayEngine{swarm: awaitsSession, joinsAt: dead, certified: "paired"}, "leave"},

		"its tasks cannot be told apart": {&halfwayEngine{swarm: stoppedWhenActive, leaveRecorded: true, runsTask: true}, "stop the tasks of "},
		"a slow join":                    {&halfwayEngine{swarm: awaitsCertificate, joinsAt: slow, joinedDrained: true}, ""},
		"Docker restarts its agent":      {&halfwayEngine{swarm: agentHasFailed, certified: "paired", runsTask: true}, ""},
		"a leave of another swarm":       {&halfwayEngine{swarm: stoppedWhenActive, certified: "foreign", runsTask: true}, ""},
		"a failed join of another":       {&halfwayEngine{swarm: agentHasFailed, joinsAt: dead}, ""},
		"a running join of another":      {&halfwayEngine{swarm: awaitsCertificate, joinsAt: dead}, ""},
		"a shutdown after the leave":     {&halfwayEngine{swarm: inNoSwarm, certified: "paired", leaveRecorded: true}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := c.engine
			if e.start(t).check(t.Context()) {
				t.Error("the engine counts as healthy")
			}
			if got := e.history(); got != c.want {
				t.Fatalf("got %q, want %q", got, c.want)
			}
			sameNode, err := certificates{dataDir: e.dir, nodeID: "paired"}.restore()
			if want := c.want != "" && e.certified == "paired"; err != nil || sameNode != want {
				t.Errorf("it joins as the same node: %t, %v", sameNode, err)
			}
		})
	}
}

func TestResetThatFailsIsRepeatedAfterAPause(t *testing.T) {
	t.Parallel()
	e := &halfwayEngine{swarm: stoppedWhenActive, certified: "paired", leaveTimesOut: true}
	link := e.start(t)
	link.check(t.Context())
	link.nextReset = link.nextReset.Add(time.Hour)
	link.check(t.Context())
	if got := e.history(); got != "leave" {
		t.Fatalf("during the pause: got %q", got)
	}
	link.nextReset = time.Now()
	link.check(t.Context())
	if got := e.history(); got != "leave, leave" || !link.nextReset.After(link.failingSince.Add(time.Hour+firstResetPause)) {
		t.Errorf("after the pause: got %q, and the next reset at %v", got, link.nextReset)
	}
}

func TestSecondClusterLeaveFinishesOneThatHasTimedOut(t *testing.T) {
	t.Parallel()
	for _, certified := range []string{"paired", "foreign"} {
		e := &halfwayEngine{swarm: stoppedWhenActive, certified: certified}
		_, err := e.start(t).Repair.Leave(t.Context(), "paired")
		hasLeft := slices.Contains(strings.Split(e.history(), ", "), "leave")
		if hasLeft != (certified == "paired") || hasLeft != (err == nil) {
			t.Errorf("the engine of node %s has left: %t, with the error %v", certified, hasLeft, err)
		}
	}
}
