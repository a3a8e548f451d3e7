package specflags

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"skep/api"
	"skep/cli/command"
)

func (f *Flags) networks() {
	f.list(listFlag{name: "network", usage: "a `NETWORK` attachment (see above)", key: "NETWORK", open: openNetworks})
}

// openNetworks edits the attachments. They are stored by ID, which survives the reuse of a name.
func openNetworks(ctx context.Context, d *Draft) (listEditor, error) {
	networks := command.NetworkFinder(d.control)
	all, err := networks.List(ctx, command.Query{})
	if err != nil {
		return nil, err
	}
	names := map[string]string{}
	for _, n := range all {
		names[n.Id] = command.NetworkName(n)
	}
	return sliceEditor[*api.NetworkAttachmentConfig]{
		items:   &d.Spec.Task.Networks,
		key:     func(a *api.NetworkAttachmentConfig) string { return cmp.Or(names[a.Target], a.Target) },
		matches: func(a *api.NetworkAttachmentConfig, v string) bool { return a.Target == v },
		parse: single(func(v string) (*api.NetworkAttachmentConfig, error) {
			a, err := parseAttachment(v)
			if err != nil {
				return nil, err
			}
			n, err := networks.Find(ctx, a.Target)
			a.Target = n.GetId()
			return a, err
		}),
	}, nil
}

// parseAttachment parses [name=]NETWORK[,alias=NAME][,ip=ADDRESS][,driver-opt=KEY=VALUE].
func parseAttachment(v string) (*api.NetworkAttachmentConfig, error) {
	fields, err := splitFields(v)
	if err != nil {
		return nil, err
	}
	a := &api.NetworkAttachmentConfig{}
	for i, field := range fields {
		switch key, value, ok := strings.Cut(field, "="); {
		case i == 0 && !ok:
			a.Target = field
		case key == "name" && a.Target == "":
			a.Target = value
		case key == "alias":
			a.Aliases = append(a.Aliases, value)
		case key == "ip" || key == "ip6":
			a.Addresses = append(a.Addresses, value)
		case key == "driver-opt":
			if err := (mapEditor{&a.DriverAttachmentOpts}).add([]string{value}, true); err != nil {
				return nil, err
			}
		default:
			return nil, fmt.Errorf("invalid option %q: choose alias=, ip= or driver-opt=", field)
		}
	}
	return a, nil
}
