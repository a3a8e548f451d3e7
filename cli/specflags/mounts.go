package specflags

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/cli/opts"

	"skep/api"
	"skep/cli/command"
	"skep/internal/engine/convert"
	"skep/model"
)

func (f *Flags) mounts() {
	f.list(listFlag{name: "mount", usage: "a `MOUNT` in Docker's long form (see above)", key: "TARGET",
		open: inContainer(func(c *api.ContainerSpec) listEditor {
			return sliceEditor[*api.Mount]{items: &c.Mounts, parse: single(parseMount), key: mountKey,
				matches: func(m *api.Mount, v string) bool { return mountKey(m) == path.Clean(v) }}
		})})
	shortForm := func(name, short, usage string, kind api.Mount_Type, parse func(string) (*api.Mount, error)) {
		f.list(listFlag{name: name, short: short, usage: usage, instead: "mount-add",
			open: inContainer(func(c *api.ContainerSpec) listEditor { return mountEditor(c, kind, parse) })})
	}
	shortForm("bind", "", "a bind mount `PATH:TARGET[:ro]`", api.Mount_BIND, parseBind)
	shortForm("npipe", "", "a named pipe mount `SOURCE:TARGET`", api.Mount_NPIPE, parseNamedPipe)
	shortForm("volume", "v", "a volume or bind mount `[SOURCE:]TARGET[:ro]`", api.Mount_VOLUME, parseVolume)
	f.list(listFlag{name: "cluster-volume", usage: "a cluster `VOLUME` mount (see above)", key: "VOLUME", open: openClusterVolumes})
	shortForm("tmpfs", "", "a tmpfs mount `TARGET[:OPTIONS]`: size=, mode=, ro, exec", api.Mount_TMPFS, parseTmpfs)
}

func mountKey(m *api.Mount) string { return path.Clean(m.Target) }

// mountEditor edits the mounts of one type.
func mountEditor(c *api.ContainerSpec, kind api.Mount_Type, parse func(string) (*api.Mount, error)) listEditor {
	return sliceEditor[*api.Mount]{
		items: &c.Mounts, parse: single(parse), key: mountKey,
		owns:    func(m *api.Mount) bool { return m.Type == kind },
		matches: func(m *api.Mount, v string) bool { return m.Source == v },
	}
}

// parseMount parses the value of docker's --mount.
func parseMount(v string) (*api.Mount, error) {
	var option opts.MountOpt
	if err := option.Set(v); err != nil {
		return nil, err
	}
	in := option.Value()[0]
	if in.Target == "" {
		return nil, fmt.Errorf("%q has no target", v)
	}
	return convert.ParseMount(in)
}

// parseVolume parses the value of docker run's --volume. A lone target is an anonymous volume,
// and a source that is a path makes a bind mount.
func parseVolume(v string) (*api.Mount, error) {
	switch parts := splitMount(v); {
	case len(parts) == 1:
		return &api.Mount{Type: api.Mount_VOLUME, Target: v}, nil
	case strings.HasPrefix(parts[0], ".") || strings.ContainsAny(parts[0], `/\`):
		return parseBind(v)
	}
	return parseShortMount(api.Mount_VOLUME, v)
}

func parseBind(v string) (*api.Mount, error) {
	m, err := parseShortMount(api.Mount_BIND, v)
	if err == nil && strings.HasPrefix(m.Source, ".") {
		m.Source, err = filepath.Abs(m.Source)
	}
	return m, err
}

func parseNamedPipe(v string) (*api.Mount, error) { return parseShortMount(api.Mount_NPIPE, v) }

// parseShortMount parses SOURCE:TARGET[:OPTION,…].
func parseShortMount(kind api.Mount_Type, v string) (*api.Mount, error) {
	parts := splitMount(v)
	if len(parts) < 2 || len(parts) > 3 || slices.Contains(parts, "") {
		return nil, fmt.Errorf("%q is not SOURCE:TARGET[:OPTIONS]; use --mount for paths that contain a colon", v)
	}
	m := &api.Mount{Type: kind, Source: parts[0], Target: parts[1]}
	if kind != api.Mount_NPIPE && !strings.ContainsAny(m.Target, `/\{`) { // a template may expand to a path
		return nil, fmt.Errorf("%q is not SOURCE:TARGET[:OPTIONS]: the target %q is not a path", v, m.Target)
	}
	if len(parts) == 2 {
		return m, nil
	}
	options := strings.Split(parts[2], ",")
	for _, option := range options {
		propagation, isPropagation := api.Mount_BindOptions_Propagation_value[strings.ToUpper(option)]
		consistency, isConsistency := api.Mount_Consistency_value[strings.ToUpper(option)]
		switch {
		case option == "ro":
			m.Readonly = true
		case option == "rw" && !slices.Contains(options, "ro"):
		case option == "nocopy" && kind == api.Mount_VOLUME:
			m.VolumeOptions = &api.Mount_VolumeOptions{Nocopy: true}
		case isPropagation && kind == api.Mount_BIND:
			m.BindOptions = &api.Mount_BindOptions{Propagation: api.Mount_BindOptions_Propagation(propagation)}
		case isConsistency:
			m.Consistency = api.Mount_Consistency(consistency)
		default:
			return nil, fmt.Errorf("invalid option %q in %q: choose either ro or rw, nocopy for a volume, or a propagation mode for a bind mount", option, v)
		}
	}
	return m, nil
}

// splitMount splits v at colons, except that of a Windows drive such as C:\.
func splitMount(v string) []string {
	var parts []string
	for part := range strings.SplitSeq(v, ":") {
		if last := len(parts) - 1; last >= 0 && len(parts[last]) == 1 && strings.HasPrefix(part, `\`) {
			parts[last] += ":" + part
		} else {
			parts = append(parts, part)
		}
	}
	return parts
}

// parseTmpfs parses TARGET[:OPTION,…] with size=, mode=, ro, rw, exec and noexec.
func parseTmpfs(v string) (*api.Mount, error) {
	target, options, _ := strings.Cut(v, ":")
	m := &api.Mount{Type: api.Mount_TMPFS, Target: target, TmpfsOptions: &api.Mount_TmpfsOptions{}}
	for option := range strings.SplitSeq(options, ",") {
		key, value, _ := strings.Cut(option, "=")
		var err error
		switch key {
		case "", "rw":
		case "ro":
			m.Readonly = true
		case "exec", "noexec":
			m.TmpfsOptions.Options = model.FormatTmpfsOptions([][]string{{key}})
		case "size":
			m.TmpfsOptions.SizeBytes, err = command.ParseBytes(value)
		case "mode":
			var mode uint64
			mode, err = strconv.ParseUint(value, 8, 32)
			m.TmpfsOptions.Mode = uint32(mode)
		default:
			err = fmt.Errorf("invalid option %q: choose size=, mode=, ro, rw, exec or noexec", key)
		}
		if err != nil {
			return nil, fmt.Errorf("tmpfs %q: %w", v, err)
		}
	}
	return m, nil
}
