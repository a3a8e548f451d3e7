// Package engines runs scripts against unmodified Docker Engines that join Skep managers as workers.
//
// Each engine has its own network, UTS and PID namespaces, and its own daemon.json. It pulls the test images from
// localhost:1, where the test process serves the registry of its [Lab].
// The whole run is also isolated, so it cleans up however it exits.
//
// In scripts, `swarmctl` talks to the manager, `docker-1` and `docker-2`
// talk to the engines, and containers run `peer`, a small HTTP server and client. Each script creates
// its own swarm. Scripts run in parallel. After `load-database`, $DATABASE names an image with Redis.
// A script gets as many engines as the highest number that it names, and waits until [Admit] has room for them.
// From then on, it fails after 15 minutes, or after the time of its `deadline` command, and its processes are killed.
//
// Run them with `make test-engines`. It requires root and Debian's docker.io, docker-registry,
// iproute2 and iptables. The kernel may lack IPVS, so features that need it are checked through
// objects rather than traffic. The tests of real applications then use the nftables backend, or else forward
// virtual IPs themselves.
package engines
