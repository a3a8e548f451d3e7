package specflags

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/internal/sys/flagname"
)

// SyntaxHelp describes the values of the flags in a command's help.
const SyntaxHelp = `Flag values:

  PORT     [PUBLISHED:]TARGET[/PROTOCOL][,mode=ingress]             (default: host mode)
           target=80[,published=8080][,protocol=udp][,mode=host]    (default: ingress)
           Ports may be ranges (8000-8010). Without PUBLISHED, a free port is chosen.
  MOUNT    type=volume|bind|tmpfs|cluster,source=SOURCE,target=PATH[,readonly][,OPTION…]
  SECRET,  NAME[:FILE][,mode=0440][,uid=UID][,gid=GID]
  CONFIG   source=NAME[,target=FILE][,mode=0440][,uid=UID][,gid=GID]
  NETWORK  [name=]NAME[,alias=NAME][,ip=ADDRESS][,driver-opt=KEY=VALUE]
  VOLUME   NAME[:TARGET][:ro], or group:GROUP[:TARGET][:ro] for any volume of a group
           A process finds the path in $SKEP_VOLUME_<TARGET>.`

// Flags are the flags that edit a service spec. Single-valued flags are applied in the order
// of their definition, so the runtime is known first. List flags are applied after them.
type Flags struct {
	set   *pflag.FlagSet
	flags []specFlag
	lists []*listFlag
	late  []specFlag // applied last, because they depend on the lists
}

type specFlag struct {
	name  string
	apply func(context.Context, *Draft) error
}

// New defines the flags on set.
func New(set *pflag.FlagSet) *Flags {
	f := &Flags{set: set}
	f.runtime()
	f.general()
	f.environment()
	f.ports()
	f.networks()
	f.files()
	f.mounts()
	f.placement()
	f.resources()
	f.lifecycle()
	f.container()
	flagname.AddAliases(set, map[string]string{
		"workdir":                 "dir",
		"limit-cpu":               "cpu-limit",
		"limit-memory":            "memory-limit",
		"reserve-cpu":             "cpu-reservation",
		"reserve-memory":          "memory-reservation",
		"memory-swap":             "swap-limit",
		"generic-resources":       "generic-resource",
		"placement-pref":          "spread",
		"update-failure-action":   "update-on-failure",
		"rollback-failure-action": "rollback-on-failure",
	})
	return f
}

// RegisterUpdateOnly adds the flags that edit a list instead of replacing it.
func (f *Flags) RegisterUpdateOnly() {
	for _, l := range f.lists {
		l.registerUpdate(f.set)
	}
	f.capabilityUpdates()
	flagname.AddAliases(f.set, map[string]string{
		"add-secret":         "secret-add",
		"add-config":         "config-add",
		"placement-pref-add": "spread-add",
		"placement-pref-rm":  "spread-rm",
	})
}

// define registers apply to be called with *value if the named flag is set.
func define[T any](f *Flags, value *T, name string, apply func(*Draft, T) error) {
	f.flags = append(f.flags, specFlag{name, func(_ context.Context, d *Draft) error { return apply(d, *value) }})
}

func (f *Flags) text(name, usage string, apply func(*Draft, string) error) {
	define(f, f.set.String(name, "", usage), name, apply)
}

func (f *Flags) texts(name, usage string, apply func(*Draft, []string) error) {
	define(f, f.set.StringArray(name, nil, usage), name, apply)
}

func (f *Flags) number(name string, value uint64, usage string, apply func(*Draft, uint64) error) {
	define(f, f.set.Uint64(name, value, usage), name, apply)
}

func (f *Flags) duration(name string, value time.Duration, usage string, apply func(*Draft, *durationpb.Duration) error) {
	define(f, f.set.Duration(name, value, usage), name, func(d *Draft, v time.Duration) error { return apply(d, durationpb.New(v)) })
}

func (f *Flags) flag(name, usage string, apply func(*Draft, bool) error) {
	define(f, f.set.Bool(name, false, usage), name, apply)
}

// Apply edits d according to the flags that were set and the arguments after "--".
func (f *Flags) Apply(ctx context.Context, d *Draft, args []string) error {
	if f.set.Changed("image") && f.set.Changed("process") {
		return errors.New("--image cannot be combined with --process")
	}
	if mode := f.set.Lookup("mode").Value.String(); strings.HasPrefix(mode, "global") && f.set.Changed("replicas") {
		return fmt.Errorf("--replicas cannot be combined with --mode %s, which runs one task on every node", mode)
	}
	if err := f.applyFlags(ctx, d, f.flags); err != nil {
		return err
	}
	if err := f.applyLists(ctx, d); err != nil {
		return err
	}
	if err := f.applyFlags(ctx, d, f.late); err != nil {
		return err
	}
	if args != nil {
		if err := d.setArgs(args); err != nil {
			return err
		}
	}
	return d.pack()
}

func (f *Flags) applyFlags(ctx context.Context, d *Draft, flags []specFlag) error {
	for _, flag := range flags {
		if f.set.Changed(flag.name) {
			if err := flag.apply(ctx, d); err != nil {
				return fmt.Errorf("--%s: %w", flag.name, err)
			}
		}
	}
	return nil
}
