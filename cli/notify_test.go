package cli

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/state"
	"skep/internal/testing/fakeregistry"
)

const webhookToken = "s3cr3t-path"

// inbox is the receiver "ops", on the simulated network.
type inbox struct {
	*stackSwarm
	mu       sync.Mutex
	status   int
	messages []*skep.Notification
}

func newInbox(s *stackSwarm) *inbox {
	in := &inbox{stackSwarm: s, status: http.StatusOK}
	listener, err := s.Net.AddHost("receiver", "10.9.9.9").Listen("tcp", "10.9.9.9:80")
	if err != nil {
		s.t.Fatal(err)
	}
	server := &http.Server{Handler: in}
	go server.Serve(listener)
	s.t.Cleanup(func() { server.Close() })
	s.write("url", "http://10.9.9.9/"+webhookToken+"\n")
	s.ctl("notify", "add", "ops", "--url-file", filepath.Join(s.dir, "url")).expect(s.t, command.ExitOK, "Added ops")
	return in
}

func (in *inbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	in.mu.Lock()
	defer in.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	message := &skep.Notification{}
	if err := protojson.Unmarshal(body, message); err != nil {
		in.t.Errorf("got %q: %v", body, err)
	}
	// The simulated managers pose as Docker Engines too.
	isArtifact := strings.HasPrefix(message.Problem.GetId(), "unpaired-engine/")
	if w.WriteHeader(in.status); in.status == http.StatusOK && !isArtifact {
		in.messages = append(in.messages, message)
	}
}

func (in *inbox) respond(status int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.status = status
}

// expect waits, checks the first lines of the messages since the last call, and returns their text.
func (in *inbox) expect(wait time.Duration, want ...string) result {
	in.t.Helper()
	in.Wait(wait)
	in.mu.Lock()
	defer in.mu.Unlock()
	var titles []string
	var all string
	for _, m := range in.messages {
		title, _, _ := strings.Cut(m.Text, "\n")
		titles, all = append(titles, title), all+m.Text+"\n"
	}
	if in.messages = nil; !slices.Equal(titles, want) {
		in.t.Fatalf("got:\n%swant %q", all, want)
	}
	return result{out: all}
}

func (s *stackSwarm) changeLeader() {
	old := s.AwaitLeader()
	s.Kill(old)
	s.via = s.AwaitAnotherLeader(old, time.Minute)
	s.Restart(old)
	s.AwaitManager(old)
}

func TestCrashLoopIsReportedOnceAcrossLeaderChanges(t *testing.T) {
	runStackSwarm(t, 3, 0, func(s *stackSwarm) {
		in := newInbox(s)
		s.ctl("service", "create", "web", "--image", "crash", "--replicas", "2", "--detach").expect(s.t, command.ExitOK)
		in.expect(50 * time.Second)
		s.changeLeader() // before the start is due
		in.expect(2*time.Minute, "Critical: service web is down").
			expect(s.t, command.ExitOK, "non-zero exit (7)", "times in a row", "Next: ")
		s.changeLeader() // while the problem is open
		in.expect(2 * time.Minute)
		s.ctl("service", "update", "web", "--image", "web").expect(s.t, command.ExitOK)
		s.changeLeader() // before the end is due
		in.expect(2*time.Minute, "Resolved: service web is down")
		s.changeLeader()
		in.expect(2 * time.Minute)
	})
}

func TestLostNodeGivesOneMessageAndDrainNone(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		in := newInbox(s)
		const pinned = "{image: web, deploy: {replicas: 2, placement: {constraints: [node.hostname==w1]}}}"
		s.deploy("services: {a: " + pinned + ", b: " + pinned + ", c: {image: web, deploy: {replicas: 4}}}")

		s.Kill("w1")
		in.expect(7*time.Minute, "Critical: node w1 is down").
			expect(s.t, command.ExitOK, "Also: service app_a is down", "Also: service app_b is down")
		s.Restart("w1")
		in.expect(3*time.Minute, "Resolved: node w1 is down")

		s.ctl("node", "drain", "--wait", "--force", "w1").expect(s.t, command.ExitOK)
		in.expect(2 * time.Minute)
		s.Kill("w1")
		in.expect(7 * time.Minute)
		s.ctl("cluster", "health").expect(s.t, command.ExitFailed, "Critical: service app_a is down", "Note: node w1 is down")
		s.Restart("w1")
		s.ctl("node", "activate", "w1").expect(s.t, command.ExitOK)
		in.expect(3 * time.Minute)
	})
}

func TestSilenceOfADrainEnds(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		in := newInbox(s)
		s.deploy("services: {db: {image: web, deploy: {placement: {constraints: [node.hostname==w1]}}}}")
		s.ctl("node", "drain", "--silence", "-1h", "w1").expect(s.t, command.ExitError, "from 0s to 8760h")
		s.ctl("node", "update", "--availability", "drain", "w1").expect(s.t, command.ExitOK)
		in.expect(59 * time.Minute)
		in.expect(3*time.Minute, "Critical: service app_db is down").expect(s.t, command.ExitOK, "swarmctl node activate w1")

		s.ctl("node", "drain", "--silence", "10m", "w1").expect(s.t, command.ExitOK)
		s.Kill("w1")
		in.expect(9 * time.Minute)
		in.expect(3*time.Minute, "Critical: node w1 is down").
			expect(s.t, command.ExitOK, "the silence of the drain has ended", "Also: service app_db is down")
		s.Restart("w1")
		s.ctl("node", "activate", "w1").expect(s.t, command.ExitOK)
		in.expect(3*time.Minute, "Resolved: service app_db is down", "Resolved: node w1 is down")
	})
}

func TestFlappingNodeIsOneProblem(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		flap := func(times int) {
			for range times {
				s.Kill("w1")
				s.Wait(45 * time.Second)
				s.Restart("w1")
				s.Wait(40 * time.Second)
			}
		}
		flap(3)
		s.ctl("cluster", "health").expect(s.t, command.ExitOK, "Warning: node w1 keeps going down", "3 times") // without a receiver
		s.Wait(10 * time.Minute)
		s.ctl("cluster", "health").lacks(s.t, "keeps going down")

		in := newInbox(s)
		flap(6)
		in.expect(5*time.Minute, "Warning: node w1 keeps going down")
		in.expect(7*time.Minute, "Resolved: node w1 keeps going down")

		flap(3)
		s.Kill("w1")
		in.expect(13*time.Minute, "Warning: node w1 keeps going down", "Warning: node w1 is down")
	})
}

func TestReceiverHearsWhenTheLastReplicaIsLost(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		in := newInbox(s)
		s.ctl("node", "update", "m1", "--label-add", "disk=ssd").expect(s.t, command.ExitOK)
		s.ctl("service", "create", "web", "--image", "web", "--replicas", "2", "--replicas-max-per-node", "1",
			"--constraint", "node.labels.disk==ssd", "--detach").expect(s.t, command.ExitOK)
		in.expect(2*time.Minute, "Warning: service web cannot start all its tasks")
		s.ctl("node", "update", "m1", "--label-rm", "disk").expect(s.t, command.ExitOK)
		in.expect(2*time.Minute, "Critical: service web is down").expect(s.t, command.ExitOK, "Before: service web cannot start all")
	})
}

func TestWorkThatWaitsForAnAbsentNodeGivesNoMessage(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		in := newInbox(s)
		const stack = `
services:
  db: {image: web, volumes: ["data:/data"], deploy: {labels: {skep.local-data: hold}, %s}}
  dump:
    image: flaky
    volumes: ["data:/data"]
    deploy: {mode: replicated-job, labels: {skep.schedule: "*/2 * * * *", skep.local-data: hold}}
  report:
    image: flaky
    deploy:
      mode: replicated-job
      placement: {constraints: [node.hostname==w1]}
      labels: {skep.schedule: "* * * * *", skep.schedule.timeout: 30s}
volumes: {data: {}}
`
		s.write("repaired", "")
		s.deploy(fmt.Sprintf(stack, "placement: {constraints: [node.hostname==w1]}"))
		s.deploy(fmt.Sprintf(stack, ""))
		stillListed := func() {
			s.ctl("cluster", "health").
				expect(s.t, command.ExitFailed, "Warning: job app_dump is overdue", "Warning: the last run of job app_report failed")
		}

		s.ctl("node", "drain", "--wait", "--force", "w1").expect(s.t, command.ExitOK)
		s.ctl("service", "create", "new", "--image", "web", "--constraint", "node.hostname==w1", "--detach").expect(s.t, command.ExitOK)
		in.expect(15 * time.Minute)
		stillListed()
		s.ctl("service", "create", "nowhere", "--image", "web", "--constraint", "node.hostname==w2", "--detach").expect(s.t, command.ExitOK)
		in.expect(2*time.Minute, "Critical: service nowhere is down")
		s.ctl("service", "rm", "nowhere").expect(s.t, command.ExitOK)
		s.ctl("node", "activate", "w1").expect(s.t, command.ExitOK)
		in.expect(4*time.Minute, "Resolved: service nowhere is down")

		s.Kill("w1")
		in.expect(15*time.Minute, "Critical: node w1 is down")
		stillListed()
	})
}

func TestLostManagerReportsQuorumAtRisk(t *testing.T) {
	runStackSwarm(t, 3, 0, func(s *stackSwarm) {
		in := newInbox(s)
		lost := s.AwaitLeader()
		s.Kill(lost)
		s.via = s.AwaitAnotherLeader(lost, time.Minute)
		s.Wait(3 * time.Minute)
		in.mu.Lock()
		defer in.mu.Unlock()
		if len(in.messages) != 1 || !strings.HasPrefix(in.messages[0].Problem.Id, "node-down/") {
			s.t.Fatalf("got %v, want one message", in.messages)
		}
		result{out: in.messages[0].Text}.expect(s.t, command.ExitOK, "Critical: manager "+lost, "If another manager fails")
	})
}

func TestFailedDeploymentsAndJobsAreReported(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		in := newInbox(s)
		const stack = "services: {web: {image: %s, deploy: {update_config: {failure_action: %s}}}}"
		for _, test := range []struct {
			action            string
			flags             []string
			severity, problem string
		}{
			{"pause", nil, "Critical: ", "service app_web is down"},
			{"rollback", nil, "Warning: ", "the update of service app_web was rolled back"},
			{"rollback", []string{"--atomic"}, "Warning: ", "the deployment of stack app was rolled back"},
		} {
			s.deploy(fmt.Sprintf(stack, "web", test.action))
			s.write("stack.yml", fmt.Sprintf(stack, "crash", test.action))
			s.stack("deploy", test.flags...).expect(s.t, command.ExitFailed)
			in.expect(2*time.Minute, test.severity+test.problem)
			s.deploy(fmt.Sprintf(stack, "web:2", test.action))
			in.expect(2*time.Minute, "Resolved: "+test.problem)
		}
		s.ctl("service", "rollback", "app_web", "--detach").expect(s.t, command.ExitOK)
		s.ctl("cluster", "health").lacks(s.t, "rolled back")
		s.ctl("stack", "rm", "app").expect(s.t, command.ExitOK)

		// The value of a credential is hidden wherever an error repeats it.
		s.ctl("job", "run", "dump", "--image", "missing", "--env", "PASSWORD=such image", "--restart-condition", "none").
			expect(s.t, command.ExitFailed)
		in.expect(2*time.Minute, "Warning: job dump has failed").expect(s.t, command.ExitOK, "No [hidden]: missing")
	})
}

func TestDeployOfRevertedFilesEndsTheWarningOfARollback(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		in := newInbox(s)
		const stack = "services: {web: {image: %s, deploy: {update_config: {failure_action: rollback}}}}"
		s.deploy(fmt.Sprintf(stack, "web"))
		for _, test := range []struct {
			flags   []string
			problem string
		}{
			{[]string{"--atomic"}, "the deployment of stack app was rolled back"},
			{[]string{"--atomic"}, "the deployment of stack app was rolled back"},
			{nil, "the update of service app_web was rolled back"},
		} {
			s.write("stack.yml", fmt.Sprintf(stack, "crash"))
			s.stack("deploy", test.flags...).expect(s.t, command.ExitFailed)
			in.expect(2*time.Minute, "Warning: "+test.problem)
			s.deploy(fmt.Sprintf(stack, "web"))
			s.ctl("cluster", "health").lacks(s.t, "rolled back")
			in.expect(2*time.Minute, "Resolved: "+test.problem)
		}
	})
}

func TestFailedScheduledRunIsReportedOnce(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		in := newInbox(s)
		s.ctl("job", "run", "dump", "--image", "flaky", "--label", "skep.schedule=* * * * *").expect(s.t, command.ExitOK)
		in.expect(6*time.Minute, "Warning: the last run of job dump failed")
		s.write("repaired", "")
		in.expect(3*time.Minute, "Resolved: the last run of job dump failed")
	})
}

func TestDataLeftBehindIsReported(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		in := newInbox(s)
		s.deploy(fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname==w1]}"))
		s.deploy(fmt.Sprintf(dataStack, 1, ""))
		const problem = "task app_db.1 left volume app_data behind on node w1"
		s.Kill("w1")
		in.expect(3*time.Minute, "Warning: node w1 is down").expect(s.t, command.ExitOK, "Also: "+problem)
		s.Restart("w1")
		in.expect(2*time.Minute, "Resolved: node w1 is down", "Warning: "+problem)
	})
}

func TestRefusedLoginIsReportedWithFewAttempts(t *testing.T) {
	r := fakeregistry.New(t, fakeregistry.Behavior{Password: "old"})
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.login(r.Host, "old").expect(s.t, command.ExitOK)
		r.Set(fakeregistry.Behavior{Password: "new"})
		in, problem := newInbox(s), "the registry refuses the stored login for "+r.Host
		in.expect(2*time.Minute, "Warning: "+problem)
		_, before := r.Counts()
		in.expect(20 * time.Minute)
		if _, after := r.Counts(); after != before {
			s.t.Errorf("the leader made %d more requests", after-before)
		}
		r.Set(fakeregistry.Behavior{Status: http.StatusServiceUnavailable})
		in.expect(15 * time.Minute) // an outage is no recovery
		r.Set(fakeregistry.Behavior{Password: "new"})
		s.login(r.Host, "new").expect(s.t, command.ExitOK)
		in.expect(2*time.Minute, "Resolved: "+problem)
	})
}

func TestFullDiskOfTheOnlyManagerIsReported(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		in := newInbox(s)
		s.Machine("m1").Disk.SetCapacity(1)
		s.write("large", strings.Repeat("x", 400<<10))
		for i := range 6 { // use up the preallocated log
			if s.ctl("config", "create", fmt.Sprint("c", i), filepath.Join(s.dir, "large")).status != command.ExitOK {
				break
			}
		}
		in.expect(3*time.Minute, "Critical: the disk of manager m1 is full")
		s.Machine("m1").Disk.SetCapacity(0)
		in.expect(3*time.Minute, "Resolved: the disk of manager m1 is full")
	})
}

func TestNotifyCommandsNeverShowTheURL(t *testing.T) {
	runStackSwarm(t, 3, 0, func(s *stackSwarm) {
		in := newInbox(s)
		ctl := func(args ...string) result {
			r := s.ctl(args...)
			r.lacks(s.t, webhookToken, "10.9.9.9")
			return r
		}
		file := filepath.Join(s.dir, "url")
		ctl("notify", "add", "x").expect(s.t, command.ExitError, "--url-file")
		ctl("notify", "add", "x", "--url-file", file, "--format", "xml").expect(s.t, command.ExitError, "json, slack, discord, ntfy or gotify")
		ctl("notify", "add", "x", "--url-file", file, "--heartbeat", "0").expect(s.t, command.ExitError, "from 1m to 24h")
		ctl("notify", "add", "ops", "--url-file", file).expect(s.t, command.ExitOK, "Replaced ops")
		ctl("notify", "test", "ops").expect(s.t, command.ExitOK, "Delivered to ops")
		in.expect(0, "Test: the swarm can send notifications.")

		in.respond(http.StatusBadGateway)
		ctl("notify", "test", "ops").expect(s.t, command.ExitError, "it responded with 502 Bad Gateway")
		s.ctl("service", "create", "web", "--image", "missing", "--detach").expect(s.t, command.ExitOK)
		in.expect(2 * time.Minute)
		ctl("notify", "ls").expect(s.t, command.ExitOK, "ops", "json", "502")
		ctl("notify", "ls", "-o", "json").expect(s.t, command.ExitOK, `"ops"`)
		ctl("cluster", "health").expect(s.t, command.ExitFailed, "Warning: notifications do not reach ops", "502")
		ctl("audit").expect(s.t, command.ExitOK)
		resources, err := s.Control(s.via).ListResources(s.t.Context(), &api.ListResourcesRequest{
			Filters: &api.ListResourcesRequest_Filters{Kind: state.ReceiverKind},
		})
		if err != nil || len(resources.Resources) != 1 || resources.Resources[0].Payload != nil {
			s.t.Errorf("got %v, %v; want one resource without a payload", resources, err)
		}

		s.ctl("service", "rm", "web").expect(s.t, command.ExitOK)
		s.changeLeader()
		in.respond(http.StatusOK)
		in.expect(2*time.Minute, "Critical: service web is down", "Resolved: service web is down")
		ctl("cluster", "health").lacks(s.t, "do not reach")
		ctl("notify", "rm", "ops").expect(s.t, command.ExitOK, "ops")
		ctl("notify", "rm", "ops").expect(s.t, command.ExitNotFound, "not found")
	})
}
