package specflags

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/cli/opts"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"skep/api"
	"skep/cli/command"
)

// container defines the flags that apply to containers only.
func (f *Flags) container() {
	stringList := func(field func(*api.ContainerSpec) *[]string) listOpener {
		return inContainer(func(c *api.ContainerSpec) listEditor { return stringEditor(field(c)) })
	}
	flag := func(change func(*api.ContainerSpec, bool)) func(*Draft, bool) error {
		return onContainer(func(c *api.ContainerSpec, v bool) error { change(c, v); return nil })
	}
	number := func(change func(*api.ContainerSpec, int64)) func(*Draft, int64) error {
		return onContainer(func(c *api.ContainerSpec, v int64) error { change(c, v); return nil })
	}
	f.text("hostname", "Container hostname `NAME`", onContainer(func(c *api.ContainerSpec, v string) error { c.Hostname = v; return nil }))
	f.list(listFlag{name: "host", usage: "an /etc/hosts entry `NAME:ADDRESS`", key: "NAME[:ADDRESS]",
		open: inContainer(func(c *api.ContainerSpec) listEditor {
			e := stringEditor(&c.Hosts)
			e.parse, e.matches = single(parseHost), hostMatches
			return e
		})})
	f.list(listFlag{name: "dns", usage: "a DNS server `ADDRESS`", key: "ADDRESS",
		open: stringList(func(c *api.ContainerSpec) *[]string { return &command.OrNew(&c.DnsConfig).Nameservers })})
	f.list(listFlag{name: "dns-search", usage: "a DNS search `DOMAIN`", key: "DOMAIN",
		open: stringList(func(c *api.ContainerSpec) *[]string { return &command.OrNew(&c.DnsConfig).Search })})
	f.list(listFlag{name: "dns-option", usage: "a DNS resolver `OPTION`", key: "OPTION",
		open: stringList(func(c *api.ContainerSpec) *[]string { return &command.OrNew(&c.DnsConfig).Options })})
	f.list(listFlag{name: "container-label", usage: "a container label `KEY=VALUE`", key: "KEY",
		open: inContainer(func(c *api.ContainerSpec) listEditor { return mapEditor{&c.Labels} })})
	f.list(listFlag{name: "group", usage: "a supplementary user `GROUP`", key: "GROUP",
		open: stringList(func(c *api.ContainerSpec) *[]string { return &c.Groups })})
	f.list(listFlag{name: "cap-add", usage: "a Linux capability `CAP` to add", instead: "add-capability",
		open: stringList(func(c *api.ContainerSpec) *[]string { return &c.CapabilityAdd })})
	f.list(listFlag{name: "cap-drop", usage: "a Linux capability `CAP` to drop", instead: "rm-capability",
		open: stringList(func(c *api.ContainerSpec) *[]string { return &c.CapabilityDrop })})
	f.list(listFlag{name: "sysctl", usage: "a kernel parameter `NAME=VALUE`", key: "NAME",
		open: inContainer(func(c *api.ContainerSpec) listEditor { return mapEditor{&c.Sysctls} })})
	f.list(listFlag{name: "ulimit", usage: "a ulimit `NAME=SOFT[:HARD]`", key: "NAME",
		open: inContainer(func(c *api.ContainerSpec) listEditor {
			return sliceEditor[*api.ContainerSpec_Ulimit]{items: &c.Ulimits, parse: single(parseUlimit), key: (*api.ContainerSpec_Ulimit).GetName}
		})})
	define(f, f.set.Int64("limit-pids", 0, "Limit the container to `N` processes and threads (0 for no limit)"), "limit-pids", number(func(c *api.ContainerSpec, v int64) { c.PidsLimit = v }))
	define(f, f.set.Int64("oom-score-adj", 0, "OOM score adjustment `N`, from -1000 to 1000"), "oom-score-adj", number(func(c *api.ContainerSpec, v int64) { c.OomScoreAdj = v }))
	define(f, f.set.BoolP("tty", "t", false, "Allocate a pseudo-TTY"), "tty", flag(func(c *api.ContainerSpec, v bool) { c.Tty = v }))
	f.flag("open-stdin", "Keep standard input open", flag(func(c *api.ContainerSpec, v bool) { c.OpenStdin = v }))
	f.flag("init", "Run an init process in the container", flag(func(c *api.ContainerSpec, v bool) { c.Init = wrapperspb.Bool(v) }))
	f.flag("read-only", "Mount the container's root file system read-only", flag(func(c *api.ContainerSpec, v bool) { c.ReadOnly = v }))
	f.text("isolation", "Windows isolation `MODE`: default, process or hyperv", onContainer(func(c *api.ContainerSpec, v string) error {
		mode, ok := api.ContainerSpec_Isolation_value["ISOLATION_"+strings.ToUpper(v)]
		if !ok {
			return fmt.Errorf("invalid mode %q: choose default, process or hyperv", v)
		}
		c.Isolation = api.ContainerSpec_Isolation(mode)
		return nil
	}))
}

// capabilityUpdates defines the flags that edit the lists of --cap-add and --cap-drop.
func (f *Flags) capabilityUpdates() {
	edit := func(name, usage string, change func(*api.ContainerSpec, []string) error) {
		values := f.set.StringArray(name, nil, usage)
		f.late = append(f.late, specFlag{name, func(_ context.Context, d *Draft) error { return onContainer(change)(d, *values) }})
	}
	edit("add-capability", "Add a Linux capability `CAP`", func(c *api.ContainerSpec, v []string) error {
		return stringEditor(&c.CapabilityAdd).add(v, false)
	})
	edit("rm-capability", "Drop a Linux capability `CAP`", func(c *api.ContainerSpec, v []string) error {
		c.CapabilityAdd = slices.DeleteFunc(c.CapabilityAdd, func(have string) bool {
			return slices.ContainsFunc(v, func(drop string) bool { return opts.NormalizeCapability(drop) == opts.NormalizeCapability(have) })
		})
		return stringEditor(&c.CapabilityDrop).add(v, false)
	})
}

// parseHost converts NAME:ADDRESS or NAME=ADDRESS to a line of /etc/hosts.
func parseHost(v string) (string, error) {
	name, address, _ := strings.Cut(strings.Replace(v, "=", ":", 1), ":")
	address = strings.Trim(address, "[]")
	if _, err := netip.ParseAddr(address); name == "" || err != nil && address != "host-gateway" {
		return "", fmt.Errorf("%q is not NAME:ADDRESS, such as db:192.0.2.7", v)
	}
	return address + " " + name, nil
}

// hostMatches reports whether NAME[:ADDRESS] selects a line of /etc/hosts.
func hostMatches(line, v string) bool {
	if want, err := parseHost(v); err == nil {
		return line == want
	}
	_, name, _ := strings.Cut(line, " ")
	return name == v
}
