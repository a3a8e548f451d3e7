package specflags

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/cli/command"
)

func (f *Flags) ports() {
	open := func(parse func(string) ([]*api.PortConfig, error)) listOpener {
		return onSpec(func(d *Draft) listEditor {
			return sliceEditor[*api.PortConfig]{items: &d.endpoint().Ports, parse: parse, key: portKey, matches: portMatches}
		})
	}
	f.list(listFlag{name: "publish", short: "p", usage: "a published `PORT` (see above)", key: "[PUBLISHED:]TARGET", open: open(parsePublish)})
	f.list(listFlag{name: "ports", usage: "a named host-mode `PORT`: NAME:TARGET[/PROTOCOL][:PUBLISHED]", instead: "publish-add", open: open(parseNamedPort)})
	f.text("endpoint-mode", "Service discovery `MODE`: vip or dnsrr (default vip)", func(d *Draft, v string) (err error) {
		d.endpoint().Mode, err = command.ParseEnum[api.EndpointSpec_ResolutionMode](v, api.EndpointSpec_ResolutionMode_value)
		return err
	})
}

func portKey(p *api.PortConfig) string {
	return fmt.Sprintf("%d:%d/%s", p.PublishedPort, p.TargetPort, strings.ToLower(p.Protocol.String()))
}

// portMatches reports whether a --publish-rm value selects p. The published port and the mode
// are compared only if the value has them.
func portMatches(p *api.PortConfig, v string) bool {
	ports, err := parsePublish(v)
	return err == nil && slices.ContainsFunc(ports, func(want *api.PortConfig) bool {
		return want.TargetPort == p.TargetPort && want.Protocol == p.Protocol &&
			(want.PublishedPort == 0 || want.PublishedPort == p.PublishedPort) &&
			(!strings.Contains(v, "mode=") || want.PublishMode == p.PublishMode)
	})
}

// portSpec is a port mapping split into its unparsed parts.
type portSpec struct{ name, published, target, protocol, mode string }

// parsePublish parses [PUBLISHED:]TARGET[/PROTOCOL][,mode=MODE], which defaults to host mode, or
// Docker's long form, which defaults to ingress.
func parsePublish(v string) ([]*api.PortConfig, error) {
	s := portSpec{published: "0", mode: "ingress"}
	options := map[string]*string{"published": &s.published, "target": &s.target, "protocol": &s.protocol, "mode": &s.mode}
	fields := strings.Split(v, ",")
	if !strings.Contains(fields[0], "=") {
		s.mode, options = "host", map[string]*string{"mode": &s.mode}
		s.target, s.protocol, _ = strings.Cut(fields[0], "/")
		if published, target, ok := strings.Cut(s.target, ":"); ok {
			s.published, s.target = published, target
		}
		if strings.Contains(s.target, ":") {
			return nil, fmt.Errorf("%q has a host address, but services publish on all addresses: use PUBLISHED:TARGET", v)
		}
		fields = fields[1:]
	}
	if err := parseOptions(fields, options); err != nil {
		return nil, err
	}
	if s.target == "" {
		return nil, fmt.Errorf("%q has no target port", v)
	}
	return s.expand()
}

// parseNamedPort parses NAME:TARGET[/PROTOCOL][,mode=MODE][:PUBLISHED[/PROTOCOL]].
func parseNamedPort(v string) ([]*api.PortConfig, error) {
	name, rest, ok := strings.Cut(v, ":")
	if !ok {
		return nil, fmt.Errorf("%q is not NAME:TARGET[/PROTOCOL][:PUBLISHED]", v)
	}
	target, published, _ := strings.Cut(rest, ":")
	target, mode, _ := strings.Cut(target, ",mode=")
	target, first, _ := strings.Cut(target, "/")
	published, second, _ := strings.Cut(published, "/")
	if first != "" && second != "" && !strings.EqualFold(first, second) {
		return nil, fmt.Errorf("%q has two different protocols", v)
	}
	return portSpec{name: name, published: cmp.Or(published, "0"), target: target, protocol: cmp.Or(first, second), mode: cmp.Or(mode, "host")}.expand()
}

// expand returns one mapping per port. Ranges of equal length pair up in order, and a published
// range may also share one target.
func (s portSpec) expand() ([]*api.PortConfig, error) {
	protocol, err := command.ParseEnum[api.PortConfig_Protocol](cmp.Or(s.protocol, "tcp"), api.PortConfig_Protocol_value)
	if err != nil {
		return nil, err
	}
	mode, err := command.ParseEnum[api.PortConfig_PublishMode](s.mode, api.PortConfig_PublishMode_value)
	if err != nil {
		return nil, err
	}
	target, targetCount, err := parsePortRange(s.target)
	if err != nil {
		return nil, err
	}
	published, publishedCount, err := parsePortRange(s.published)
	if err != nil {
		return nil, err
	}
	if published != 0 && targetCount > 1 && publishedCount != targetCount {
		return nil, fmt.Errorf("the port ranges %s and %s differ in length", s.published, s.target)
	}
	var ports []*api.PortConfig
	for i := range max(targetCount, publishedCount) {
		ports = append(ports, &api.PortConfig{
			Name: s.name, Protocol: protocol, PublishMode: mode,
			TargetPort: target + i%targetCount, PublishedPort: published + i%publishedCount,
		})
	}
	return ports, nil
}

// parsePortRange parses PORT or FIRST-LAST.
func parsePortRange(v string) (first, count uint32, err error) {
	from, to, isRange := strings.Cut(v, "-")
	if !isRange {
		to = from
	}
	low, lowErr := strconv.ParseUint(from, 10, 16)
	high, highErr := strconv.ParseUint(to, 10, 16)
	if lowErr != nil || highErr != nil || high < low || isRange && low == 0 {
		return 0, 0, fmt.Errorf("%q is not a port from 0 to 65535 or a range such as 8000-8010", v)
	}
	return uint32(low), uint32(high-low) + 1, nil
}
