package engines

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The docker CLI, talking to each kind of manager.
const viaDocker, viaSkep = "docker", "docker -H unix:///run/skep/docker.sock"

// TestTakeoverOneMachine follows docs/migrating.md there and back. A Docker that damages snapshots is refused instead.
func TestTakeoverOneMachine(t *testing.T) {
	t.Parallel()
	s := newTakeoverSwarm(t, 1, 0)
	if major, minor := engineVersion(); major == 29 && 1 <= minor && minor < 5 {
		s.first.fails(documented("Check")[0], "Blocker: .*corrupts a large raft snapshot.*upgrade it to 29.5")
		s.verify(viaDocker)
		return
	}
	s.first.run(documented("Check")[0], "two of two")
	s.first.fails(documented("Check")[0]+" --listen-remote-api 0.0.0.0:2377", "Blocker: .*address already in use")
	s.roundTrip()
}

// takeoverSwarm is a swarm that Docker created, with a workload that must survive.
type takeoverSwarm struct {
	t               *testing.T
	hosts, managers []*shellHost
	first, last     *shellHost
	// What verify expects.
	objects    string
	containers map[*shellHost]string
}

const listContainers = "docker ps --format '{{.Names}} {{.ID}}' | grep -v shop_proxy | sort"

func newTakeoverSwarm(t *testing.T, managers, workers int, bins ...string) *takeoverSwarm {
	engines, err := start(t, managers+workers, bins...)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("logs are in %s", filepath.Dir(engines[0].dir))
	s := &takeoverSwarm{t: t, containers: map[*shellHost]string{}}
	for _, e := range engines {
		h := &shellHost{Engine: e, t: t}
		h.boot()
		s.hosts = append(s.hosts, h)
	}
	s.managers, s.first, s.last = s.hosts[:managers], s.hosts[0], s.hosts[len(s.hosts)-1]
	s.first.run("docker swarm init --advertise-addr " + s.first.Addr)
	for i, h := range s.hosts[1:] {
		role := "worker"
		if i+1 < managers {
			role = "manager"
		}
		h.run("docker swarm join --token " + s.first.run("docker swarm join-token -q "+role) + " " + s.first.Addr)
	}
	s.first.run("docker node update --label-add disk=ssd engine1; printf 'correct horse' | docker secret create password -")
	s.first.deploy(viaDocker, "shop")
	s.first.run("docker service create -d --no-resolve-image --name job --mode replicated-job " + image + " exit 0")
	s.awaitServices(viaDocker)
	s.last.until("docker exec $(docker ps -qf name=shop_web) /peer resolve web | wc -l", fmt.Sprintf("^%d$", len(s.hosts)))
	s.last.run("docker run -d --name client --network shop_back " + image + " poll http://web:8080")
	s.objects = s.describe(s.first, viaDocker)
	for _, h := range s.hosts {
		s.containers[h] = h.run(listContainers)
	}
	t.Log(s.first.run("docker node ls"))
	return s
}

// deploy deploys the stack of the given name from testdata/takeover.
func (h *shellHost) deploy(docker, name string) {
	h.t.Helper()
	h.run(docker + " stack deploy --resolve-image never -c " + must(filepath.Abs("testdata/takeover/"+name+".yml")) + " " + name)
}

func (s *takeoverSwarm) awaitServices(docker string) {
	s.t.Helper()
	s.first.until(docker+" service ls", "shop_admin .* 1/1", "job .*1/1 completed",
		fmt.Sprintf("shop_web .* %[1]d/%[1]d", len(s.hosts)), fmt.Sprintf("shop_proxy .* %[1]d/%[1]d", len(s.managers)))
}

// describe prints the identities and allocations that a takeover must preserve.
func (s *takeoverSwarm) describe(h *shellHost, docker string) string {
	s.t.Helper()
	return h.run(strings.ReplaceAll(`
		docker info -f '{{.Swarm.Cluster.ID}}'
		docker swarm join-token -q worker
		docker node inspect -f '{{.Description.Hostname}} {{.ID}} {{.Spec.Role}} {{.Spec.Availability}} {{.Spec.Labels}}' $(docker node ls -q) | grep -v -- -skep | sort
		docker service inspect -f '{{.ID}} {{.Endpoint.Ports}} {{.Endpoint.VirtualIPs}}' shop_idle shop_admin
		docker service ps -q --no-trunc job shop_admin | sort
		docker secret ls -q`, "docker", docker))
}

// verify checks that nothing has restarted, changed or failed.
func (s *takeoverSwarm) verify(docker string) {
	s.t.Helper()
	s.awaitServices(docker)
	if got := s.describe(s.first, docker); got != s.objects {
		s.t.Errorf("objects via %s:\n%s\nwant:\n%s", docker, got, s.objects)
	}
	for h, want := range s.containers {
		if got := h.run(listContainers); got != want {
			s.t.Errorf("containers on %s:\n%s\nwant:\n%s", h.Name, got, want)
		}
		// Docker's managers only log an entry that they cannot apply.
		h.fails("grep 'failed to apply actions' "+h.log(), `\A\z`)
	}
	if _, running := s.containers[s.last]; running {
		s.last.run("docker logs client", "hello from")
		s.last.fails("docker logs -t client | grep failed")
	}
}

func (s *takeoverSwarm) startTrial() {
	s.t.Helper()
	for _, h := range s.managers {
		h.run("rm -rf /var/lib/swarmd")
		h.startSwarmd()
		h.until("swarmctl takeover status", "Phase: +Trial")
	}
	s.first.until("swarmctl takeover status", "run 'swarmctl takeover finish'")
}

// follow runs the commands of a section of the guide on h.
func (s *takeoverSwarm) follow(h *shellHost, heading string, patterns ...string) {
	s.t.Helper()
	began := time.Now()
	out := h.run(strings.Join(documented(heading), "\n"), patterns...)
	s.t.Logf("%s took %v:\n%s", heading, time.Since(began).Round(100*time.Millisecond), out)
}

func (s *takeoverSwarm) finish(h *shellHost) {
	s.t.Helper()
	s.follow(h, "Finish", "Skep manages the swarm")
	h.run("swarmctl takeover status", "Phase: +Finished")
	s.verifySocketMounts(viaSkep, "/run/skep/docker.sock")
}

func (s *takeoverSwarm) revert(h *shellHost) {
	s.t.Helper()
	s.follow(h, "Go back", "Docker manages the swarm")
	for _, m := range s.managers {
		m.awaitExit()
	}
	s.verifySocketMounts(viaDocker, "/var/run/docker.sock")
}

// verifySocketMounts is verify for a swarm with one kind of manager, whose socket is given.
func (s *takeoverSwarm) verifySocketMounts(docker, socket string) {
	s.t.Helper()
	s.first.run(docker+" node ls -q | wc -l", fmt.Sprintf("^%d$", len(s.hosts)))
	for _, m := range s.managers {
		m.until("docker ps --no-trunc -f name=shop_proxy --format '{{.Mounts}}'", `\A`+socket+`\z`)
	}
	s.verify(docker)
}

// storedMembership returns the command that prints the addresses with which the engine starts.
func (h *shellHost) storedMembership() string {
	return "cat " + h.dir + "/data/swarm/docker-state.json"
}

// roundTrip takes the swarm over and hands it back, making changes in every phase.
func (s *takeoverSwarm) roundTrip() {
	h := s.first
	proxyTasks := func(docker string, generations int) {
		h.run(docker+" service ps -q shop_proxy | wc -l", fmt.Sprintf("^%d$", generations*len(s.managers)))
	}
	s.follow(h, "Check", "Restart: shop_proxy", "can be taken over")
	h.fails(documented("Check")[0] + " | grep Restart: | grep -v shop_proxy")
	s.startTrial()
	h.run("tar -tf /var/lib/swarmd/docker-swarm.tar.gz", `swarm-node\.key`, `\.wal$`)
	s.follow(h, "Try it", `(?s)shop_web.*shop_web`)
	h.run("echo 1 | docker config create from-docker -; echo 2 | " + viaSkep + " config create from-trial -")
	for _, m := range s.managers {
		m.run(viaSkep+" config ls", "from-docker", "from-trial")
	}
	const createProcess = "swarmctl service create sleeper --detach --process /bin/true --replicas 0"
	h.fails(createProcess, "unavailable until the takeover finishes")
	h.fails("swarmctl takeover finish", "shop_proxy.* will restart once", "use --yes")
	s.verify(viaSkep)

	written := h.writeDuring(func() { s.finish(h) })
	h.deploy(viaSkep, "shop")
	h.deploy(viaSkep, "extra")
	h.until(viaSkep+" stack ps extra", "Pending")
	extraTask := h.run(viaSkep + " stack ps -q extra")
	h.run(viaSkep + " service create -d --no-resolve-image --name late --replicas 0 --secret password " + image)
	h.run(createProcess)
	h.fails("swarmctl takeover revert --yes", "remove process service sleeper")
	h.run("swarmctl service rm sleeper")
	s.verify(viaSkep)
	proxyTasks(viaSkep, 2)

	for _, m := range s.managers {
		m.until(m.storedMembership(), `"LocalAddr":"`+m.Addr+`"`)
	}

	leader := s.managers[len(s.managers)-1]
	s.revert(leader)
	s.first.run(s.first.storedMembership(), `"LocalAddr":"`+s.first.Addr+`"`) // as 'docker swarm init' stored it
	for _, m := range s.managers[1:] {
		m.run(m.storedMembership(), `"LocalAddr":""`)
	}
	h.deploy(viaDocker, "shop")
	leader.deploy(viaDocker, "extra") // an older manager would drop fields that the leader has stored
	h.run("docker stack ps -q -f _up-to-date=true -f desired-state=running extra", `\A`+extraTask+`\z`)
	h.startSwarmd() // the leftover flag starts no second takeover
	h.awaitExit()
	s.verify(viaDocker)
	proxyTasks(viaDocker, 3)
	h.run("docker config ls", append(written, "from-docker", "from-trial")...)
	h.run("docker service update -d --no-resolve-image --replicas 1 --constraint-add node.hostname==engine1 late")
	h.until("docker exec $(docker ps -qf name=late) /peer cat /run/secrets/password", "correct horse")
}
