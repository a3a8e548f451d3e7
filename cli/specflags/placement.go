package specflags

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"skep/api"
	"skep/cli/command"
	"skep/internal/service/describe"
)

func (f *Flags) placement() {
	f.list(listFlag{name: "constraint", usage: "a placement constraint `EXPRESSION`, such as node.labels.zone==a", key: "EXPRESSION",
		open: onSpec(func(d *Draft) listEditor {
			e := stringEditor(&d.placement().Constraints)
			e.key, e.matches = constraintKey, func(have, v string) bool { return constraintKey(have) == constraintKey(v) }
			return e
		})})
	f.list(listFlag{name: "spread", usage: "a `LABEL` to spread tasks evenly over, such as node.labels.zone", key: "LABEL",
		open: onSpec(func(d *Draft) listEditor {
			label := func(p *api.PlacementPreference) string { return p.GetSpread().GetSpreadDescriptor() }
			return sliceEditor[*api.PlacementPreference]{
				items: &d.placement().Preferences, parse: single(parseSpread), key: label,
				matches: func(p *api.PlacementPreference, v string) bool { return v == "spread="+label(p) },
			}
		})})
	f.list(listFlag{name: "platform", usage: "an allowed node platform `OS[/ARCHITECTURE]`", key: "PLATFORM",
		open: onSpec(func(d *Draft) listEditor {
			return sliceEditor[*api.Platform]{
				items: &d.placement().Platforms, parse: single(parsePlatform), key: describe.Platform,
			}
		})})
	f.number("replicas-max-per-node", 0, "Run at most `N` tasks per node (0 for no limit)", func(d *Draft, v uint64) error {
		d.placement().MaxReplicas = v
		return nil
	})
}

func (f *Flags) resources() {
	cpus := func(name, usage string, of func(*Draft) *api.Resources) {
		f.text(name, usage, func(d *Draft, v string) (err error) { of(d).NanoCpus, err = command.ParseCPUs(v); return err })
	}
	memory := func(name, usage string, of func(*Draft) *api.Resources) {
		f.text(name, usage, func(d *Draft, v string) (err error) { of(d).MemoryBytes, err = command.ParseBytes(v); return err })
	}
	cpus("cpu-limit", "Limit a task to `CPUS`, such as 0.5", (*Draft).limits)
	cpus("cpu-reservation", "Reserve `CPUS` for a task", (*Draft).reservations)
	memory("memory-limit", "Limit a task's memory to `SIZE`, such as 512m", (*Draft).limits)
	memory("memory-reservation", "Reserve `SIZE` of memory for a task", (*Draft).reservations)
	f.text("swap-limit", "Limit a task's swap to `SIZE` (-1 for no limit)", func(d *Draft, v string) error {
		size, err := int64(-1), error(nil)
		if v != "-1" {
			size, err = command.ParseBytes(v)
		}
		d.resources().SwapBytes = wrapperspb.Int64(size)
		return err
	})
	define(f, f.set.Int64("memory-swappiness", -1, "Swappiness `N` from 0 to 100 (-1 for the node's)"), "memory-swappiness", func(d *Draft, v int64) error {
		d.resources().MemorySwappiness = nil
		if v != -1 {
			d.resources().MemorySwappiness = wrapperspb.Int64(v)
		}
		return nil
	})
	f.list(listFlag{name: "generic-resource", usage: "reservations `KIND=N[,…]` of user-defined resources", key: "KIND",
		open: onSpec(func(d *Draft) listEditor {
			return sliceEditor[*api.GenericResource]{
				items: &d.reservations().Generic, unique: true,
				parse: func(v string) ([]*api.GenericResource, error) {
					return command.ParseAll(strings.Split(v, ","), parseGenericResource)
				},
				key: func(g *api.GenericResource) string { return g.GetDiscreteResourceSpec().GetKind() },
			}
		})})
}

// constraintKey removes the optional spaces around a constraint's operator.
func constraintKey(v string) string {
	for _, operator := range []string{"==", "!="} {
		if key, value, ok := strings.Cut(v, operator); ok {
			return strings.TrimSpace(key) + operator + strings.TrimSpace(value)
		}
	}
	return v
}

// parseSpread parses LABEL or Docker's spread=LABEL.
func parseSpread(v string) (*api.PlacementPreference, error) {
	label := strings.TrimPrefix(v, "spread=")
	if strings.Contains(label, "=") {
		return nil, fmt.Errorf("%q is not LABEL or spread=LABEL", v)
	}
	return &api.PlacementPreference{Preference: &api.PlacementPreference_Spread{Spread: &api.SpreadOver{SpreadDescriptor: label}}}, nil
}

// parsePlatform parses OS[/ARCHITECTURE].
func parsePlatform(v string) (*api.Platform, error) {
	os, architecture, more := strings.Cut(v, "/")
	if os == "" || more && architecture == "" || strings.Contains(architecture, "/") {
		return nil, fmt.Errorf("%q is not OS[/ARCHITECTURE], such as linux/arm64", v)
	}
	return &api.Platform{Os: os, Architecture: architecture}, nil
}
