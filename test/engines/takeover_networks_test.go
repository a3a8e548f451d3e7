package engines

import (
	"regexp"
	"testing"
)

// deployOnUnallocatedNetworks starts a Docker swarm with the running service one_web. It returns the other
// stacks, whose networks Docker has left unallocated.
func deployOnUnallocatedNetworks(h *shellHost) (stacks []string) {
	h.boot()
	h.run("docker swarm init --advertise-addr " + h.Addr)
	deploy := func(stack, subnet string) {
		h.run(`echo '{version: "3.8", services: {web: {image: "` + image + `", command: "poll http://127.0.0.1:1"}},
			networks: {default: {attachable: true, ipam: {config: [{subnet: "` + subnet + `"}]}}}}' |
			docker stack deploy --resolve-image never -c - ` + stack)
	}
	deploy("one", "10.60.0.0/24")
	deploy("two", "10.60.0.0/24")
	deploy("six", "fd00:60::/64")
	h.until("docker service ls", "one_web .* 1/1")
	// Older engines allocate an IPv6 subnet.
	if h.run("docker network ls --filter name=six_default --format '{{.Driver}}'") == "" {
		return []string{"two", "six"}
	}
	h.run("docker service rm six_web")
	return []string{"two"}
}

// TestTakeoverUnallocatedNetworks takes over a swarm with networks on which a task would crash the engine.
func TestTakeoverUnallocatedNetworks(t *testing.T) {
	h := &shellHost{Engine: must(start(t, 1))[0], t: t}
	stacks := deployOnUnallocatedNetworks(h)
	const survivors = "docker ps -q --filter name=one_web; pidof dockerd"
	before := h.run(survivors)
	for _, stack := range stacks {
		h.run(documented("Check")[0], "Warning: network "+stack+"_default is unusable", "can be taken over")
	}

	h.startSwarmd()
	h.until("swarmctl takeover status", "run 'swarmctl takeover finish'")
	h.run("swarmctl takeover finish --yes")
	for _, stack := range stacks {
		h.until("swarmctl service ps "+stack+"_web", "network "+stack+"_default is unusable")
	}
	h.fails("docker run --rm --network two_default "+image+" poll http://127.0.0.1:1", "network two_default is unusable")

	// The advice works.
	const skep = "docker -H unix:///run/skep/docker.sock "
	h.run(skep + "service rm two_web")
	h.until(skep + "network rm two_default")
	h.run(skep + "network create -d overlay --subnet 10.61.0.0/24 two_default")
	h.run(skep + "service create -d --no-resolve-image --name two_web --network two_default " + image + " poll http://127.0.0.1:1")
	h.until(skep+"service ls", "two_web .* 1/1")
	h.run(survivors, `\A`+regexp.QuoteMeta(before)+`\z`)
}
