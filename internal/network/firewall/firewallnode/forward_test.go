package firewallnode

import "testing"

func TestForwardPolicyBesideNftables(t *testing.T) {
	t.Parallel()
	const drop = "*filter\n:FORWARD DROP [0:0]\n"
	const ufw = drop + `-A INPUT -j ufw-user-input
-A FORWARD -j ufw-before-forward
-A FORWARD -j ufw-after-logging-forward
-A ufw-after-logging-forward -m limit --limit 3/min --limit-burst 10 -j LOG --log-prefix "[UFW BLOCK] "
-A ufw-before-forward -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A ufw-before-forward -p icmp -m icmp --icmp-type 8 -j ACCEPT
-A ufw-before-forward -j ufw-user-forward
-A ufw-user-input -p tcp -m tcp --dport 80 -j ACCEPT
-A ufw-user-limit-accept -j ACCEPT
`
	const tailscale = drop + `-A FORWARD -j ts-forward
-A ts-forward -i tailscale0 -j MARK --set-xmark 0x40000/0xff0000
-A ts-forward -m mark --mark 0x40000/0xff0000 -j ACCEPT
-A ts-forward -o tailscale0 -j ACCEPT
`
	for name, c := range map[string]struct {
		filter  string
		blocked bool
	}{
		"no iptables":             {"", false},
		"the policy accepts":      {"*filter\n:INPUT DROP [0:0]\n:FORWARD ACCEPT [0:0]\n", false},
		"after a switch":          {drop + "-A FORWARD -j DOCKER-USER\n", true},
		"a rule in DOCKER-USER":   {drop + "-A FORWARD -j DOCKER-USER\n-A DOCKER-USER -j ACCEPT\n", false},
		"a chain without a jump":  {drop + "-A DOCKER-INGRESS -p tcp -m tcp --dport 80 -j ACCEPT\n", true},
		"only outgoing traffic":   {drop + "-A FORWARD -i docker_gwbridge -j ACCEPT\n", true},
		"another bridge":          {drop + "-A FORWARD -o virbr0 -j ACCEPT\n", true},
		"all but another bridge":  {drop + "-A FORWARD ! -o virbr0 -j ACCEPT\n", false},
		"a pattern":               {drop + "-A FORWARD -o docker+ -j ACCEPT\n", false},
		"Docker's mark":           {drop + "-A FORWARD -m mark --mark 0x1 -j ACCEPT\n", false},
		"firewalld with iptables": {drop + "-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED,DNAT -j ACCEPT\n", false},
		"a goto":                  {drop + "-A FORWARD -g ZONE\n-A ZONE -j ACCEPT\n", false},
		"wg-quick":                {drop + "-A FORWARD -i wg0 -j ACCEPT\n", true},
		"libvirt":                 {drop + "-A FORWARD -s 192.168.122.0/24 -i virbr0 -j ACCEPT\n", true},
		"Tailscale":               {tailscale, true},
		"only a VPN to tasks":     {drop + "-A FORWARD -i wg0 -o docker_gwbridge -j ACCEPT\n", false},
		"a VPN to all but tasks":  {drop + "-A FORWARD -i wg0 ! -o docker_gwbridge -j ACCEPT\n", true},
		"the uplink":              {drop + "-A FORWARD -i eth+ -j ACCEPT\n", false},
		"ufw's default":           {ufw, true},
		"ufw with a routed port":  {ufw + "-A ufw-user-forward -p tcp -m tcp --dport 80 -j ACCEPT\n", false},
		"ufw with the bridge":     {ufw + "-A ufw-user-forward -o docker_gwbridge -j ACCEPT\n", false},
	} {
		if got := blocksPublishedPorts(c.filter, []string{"eth0"}); got != c.blocked {
			t.Errorf("%s: got %v, want %v", name, got, c.blocked)
		}
	}
}
