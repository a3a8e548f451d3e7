package engines

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func hasIPVS() bool {
	_, err := os.Stat("/proc/net/ip_vs")
	return err == nil
}

// prefersNftables reports whether tests that need virtual IPs should choose the nftables backend, which has them without IPVS.
func prefersNftables() bool {
	return os.Getenv(backendVariable) == "" && !hasIPVS() && engineIsAtLeast(29, 10) && hasCurrentNft()
}

// hasCurrentNft reports whether nft is 1.1 or later. With 1.0.6, Docker's rules for virtual IPs fail, which it only logs.
func hasCurrentNft() bool {
	var major, minor int
	out, _ := exec.Command("nft", "--version").Output()
	_, _ = fmt.Sscanf(string(out), "nftables v%d.%d", &major, &minor)
	return major > 1 || major == 1 && minor >= 1
}

// forwardVirtualIPs stands in for IPVS until ctx ends. Without IPVS, Docker still resolves a service's name to its
// virtual IP. The network's load balancer gets that address, and NAT rules that pass connections on to the tasks.
// Unlike dnsrr, this suits a program such as nginx, which resolves a name only once. It does not serve ingress ports.
// apiSocket is the Docker API of a manager.
func forwardVirtualIPs(ctx context.Context, e *Engine, apiSocket string, report func(error)) {
	applied := map[string]virtualIPs{} // by the path of the namespace
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		stopping := stoppingTasks(ctx, apiSocket)
		host := string(must(os.ReadFile(e.hostPIDFile())))
		for _, namespace := range must(filepath.Glob(filepath.Join("/proc", host, "root", e.dir, "exec/netns/lb_*"))) {
			current, err := virtualIPsOf(ctx, e, strings.TrimPrefix(filepath.Base(namespace), "lb_"), stopping)
			if err == nil && !maps.EqualFunc(current, applied[namespace], slices.Equal) {
				err = current.apply(namespace)
			}
			if err != nil {
				report(err) // the network may have just been removed
				continue
			}
			applied[namespace] = current
		}
	}
}

// virtualIPs has the addresses of a network's tasks, by the virtual IP of their service.
type virtualIPs map[string][]string

func getFromDocker[T any](ctx context.Context, socket, path string) (result T, _ error) {
	response, err := (&dockerSwarm{socket: socket}).RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, "http://docker"+path, nil)))
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return result, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&result)
	return result, err
}

// stoppingTasks returns the IDs of the tasks that have to stop. An engine gives such a task the weight 0 in IPVS two
// seconds before its stop signal, but lists it in its network until it has exited.
func stoppingTasks(ctx context.Context, apiSocket string) map[string]bool {
	tasks, _ := getFromDocker[[]struct{ ID, DesiredState string }](ctx, apiSocket, "/tasks") // the manager may not run yet
	stopping := map[string]bool{}
	for _, t := range tasks {
		stopping[t.ID] = t.DesiredState == "shutdown" || t.DesiredState == "remove"
	}
	return stopping
}

func virtualIPsOf(ctx context.Context, e *Engine, networkID string, stopping map[string]bool) (virtualIPs, error) {
	type listing struct {
		Services map[string]struct {
			VIP   string
			Tasks []struct{ Name, EndpointIP string }
		}
	}
	network, err := getFromDocker[listing](ctx, e.Socket, "/networks/"+networkID+"?verbose=true")
	if err != nil {
		return nil, err
	}
	backends := virtualIPs{}
	for _, service := range network.Services {
		if net.ParseIP(service.VIP) == nil {
			continue
		}
		backends[service.VIP] = nil
		for _, task := range service.Tasks {
			if stopping[strings.TrimPrefix(filepath.Ext(task.Name), ".")] {
				continue
			}
			backends[service.VIP] = append(backends[service.VIP], task.EndpointIP)
		}
		slices.Sort(backends[service.VIP])
	}
	return backends, nil
}

func (v virtualIPs) apply(namespace string) error {
	commands := []string{"echo 1 >/proc/sys/net/ipv4/ip_forward", "nft -f -", "ip address flush dev lo scope global"}
	rules := []string{
		"add table vips",
		"flush table vips",
		"add chain vips in { type nat hook prerouting priority -101; }",
		"add chain vips out { type nat hook postrouting priority 99; }",
		"add rule vips out ct status dnat masquerade",
	}
	for vip, tasks := range v {
		commands = append(commands, "ip address add "+vip+" dev lo")
		for i, task := range tasks {
			// Each task takes its share of the connections that the earlier rules have left.
			rules = append(rules, fmt.Sprintf("add rule vips in ip daddr %s numgen inc mod %d 0 dnat to %s", vip, len(tasks)-i, task))
		}
	}
	c := exec.Command("nsenter", "--net="+namespace, "sh", "-c", strings.Join(commands, " && "))
	c.Stdin = strings.NewReader(strings.Join(rules, "\n") + "\n")
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("forward the virtual IPs in %s: %w: %s", namespace, err, out)
	}
	return nil
}
