package looptest

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/store"
)

// network creates an overlay network with its subnets already allocated, unless it is "unallocated".
func (c *Cluster) network(tb TB, name string, words []string) error {
	tb.Helper()
	n := &api.Network{
		Id:          name,
		Spec:        &api.NetworkSpec{Annotations: &api.Annotations{Name: "the-" + name}},
		DriverState: &api.Driver{Name: "overlay"},
		Ipam:        &api.IPAMOptions{Driver: &api.Driver{Name: "default"}},
	}
	for _, w := range words {
		switch k, v, _ := strings.Cut(w, "="); k {
		case "subnet":
			n.Ipam.Configs = append(n.Ipam.Configs, &api.IPAMConfig{Subnet: v})
		case "gateway":
			n.Ipam.Configs[len(n.Ipam.Configs)-1].Gateway = v
		case "unallocated":
			n.DriverState, n.Ipam = nil, nil
		case "ingress":
			n.Spec.Ingress = true
		default:
			return fmt.Errorf("unknown network option %s", k)
		}
	}
	c.Do(tb, func(tx *store.Tx) error { return tx.Create(n) })
	return nil
}

// Addresses formats attachments, such as "10.0.1.5 on back".
func Addresses(attachments []*api.NetworkAttachment) string {
	var texts []string
	for _, at := range attachments {
		text := strings.Join(at.GetAddresses(), " and ")
		texts = append(texts, strings.TrimSpace(text+" on "+at.GetNetwork().GetId()))
	}
	return strings.Join(texts, ", ")
}

// allocationsText returns one line per service or node that has addresses or ports.
func allocationsText(s *store.Snapshot) string {
	var lines []string
	for svc := range s.Services.All() {
		var texts []string
		for _, p := range svc.GetEndpoint().GetPorts() {
			if p.GetPublishMode() == api.PortConfig_INGRESS {
				texts = append(texts, fmt.Sprintf("port %d", p.GetPublishedPort()))
			}
		}
		for _, ip := range svc.GetEndpoint().GetVirtualIps() {
			texts = append(texts, ip.GetAddr()+" on "+ip.GetNetworkId())
		}
		if len(texts) > 0 {
			lines = append(lines, fmt.Sprintf("service %s: %s\n", svc.GetId(), strings.Join(texts, ", ")))
		}
	}
	for n := range s.Nodes.All() {
		if len(n.GetAttachments()) > 0 {
			lines = append(lines, fmt.Sprintf("node %s: %s\n", n.GetId(), Addresses(n.GetAttachments())))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
