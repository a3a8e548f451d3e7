package compose

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/go-units"
	"github.com/google/shlex"

	"skep/internal/sys/timespan"
)

// coerce converts a value to the form that Docker's loader decodes into a t. The Compose
// Specification allows more: other keys, which get a warning, and strings for numbers and booleans.
// Invalid values are reported here, because the loader's errors name neither file nor key. They
// become nil.
func (d *document) coerce(value any, t reflect.Type, key string) any {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch value := value.(type) {
	case nil:
		return nil
	case []any:
		for i := 0; i < len(value) && t.Kind() == reflect.Slice; i++ {
			entryKey := itemKey(key, i)
			isHost := t == reflect.TypeFor[types.HostsList]() && value[i] != nil
			if isHost && !strings.ContainsAny(text(value[i]), "=:") {
				d.warnf(d.at(entryKey),
					"ignored, as by docker stack deploy: the entry has no address; write HOST=ADDRESS")
				value[i] = nil
			}
			value[i] = d.coerce(value[i], t.Elem(), entryKey)
		}
		return value
	case mapping:
		if t == reflect.TypeFor[types.HostsList]() {
			return hostsList(value)
		}
		d.coerceMapping(value, t, key)
		return value
	}
	var err error
	if s, ok := value.(string); ok && t.Kind() == reflect.Uint32 && strings.HasSuffix(key, ".mode") {
		value, err = d.fileMode(s, key)
	} else {
		value, err = d.coerceScalar(text(value), t, key)
	}
	if err != nil {
		d.failf(key, "%w", err)
		return nil
	}
	if b, ok := value.(bool); ok {
		d.setToFalse[key] = !b
	}
	return value
}

func (d *document) coerceMapping(m mapping, t reflect.Type, key string) {
	for _, name := range sortedKeys(m) {
		switch elem := elementType(t, name); {
		case t.Kind() == reflect.Struct && decodedButUnused(t, name):
			d.ignore(m, key, name)
		case t == reflect.TypeFor[types.ServicePortConfig]() && name == "host_ip": // expandPorts reports it
		case elem != nil:
			if m[name] = d.coerce(m[name], elem, join(key, name)); d.rejected[join(key, name)] {
				delete(m, name)
			}
		case !strings.HasPrefix(name, "x-"):
			d.ignore(m, key, name)
		}
	}
}

// elementType returns the type that a key of a mapping is decoded into, or nil if there is none.
func elementType(t reflect.Type, name string) reflect.Type {
	if t.Kind() == reflect.Map {
		return t.Elem()
	}
	for field := range t.Fields() {
		if cmp.Or(field.Tag.Get("mapstructure"), strings.ToLower(field.Name)) == name {
			return field.Type
		}
	}
	return nil
}

func (d *document) coerceScalar(s string, t reflect.Type, key string) (any, error) {
	switch t {
	case reflect.TypeFor[types.Duration]():
		duration, err := timespan.Parse(s)
		if err != nil {
			return nil, fmt.Errorf("%.40q is not a duration; write it as 10s or 1m30s", s)
		}
		return duration.String(), nil
	case reflect.TypeFor[types.UnitBytes]():
		return parseSize(s)
	case reflect.TypeFor[types.ShellCommand]():
		return s, d.checkCommand(s, key)
	case reflect.TypeFor[types.ServiceVolumeConfig]():
		return s, d.checkShortVolume(s, key)
	case reflect.TypeFor[types.External]():
		t = reflect.TypeFor[bool]()
	case reflect.TypeFor[types.UlimitsConfig]():
		t = reflect.TypeFor[int]()
	}
	switch t.Kind() {
	case reflect.Bool:
		return parseBool(s)
	case reflect.Float32:
		f, err := strconv.ParseFloat(s, 64)
		if err != nil {
			return nil, fmt.Errorf("%.40q is not a number", s)
		}
		return f, nil
	case reflect.Int, reflect.Int64, reflect.Uint32, reflect.Uint64:
		if strings.HasSuffix(key, ".tmpfs.size") {
			return parseSize(s)
		}
		return parseInteger(s, t)
	}
	if d.respelled[key] && !strings.HasSuffix(key, ".cpus") {
		d.warnf(d.at(key), "YAML reads the value as a number, which turns 1.10 into 1.1 and 010 into 8; put it in quotes")
	}
	return s, nil
}

// fileMode parses a mode that is given as a string. The Compose Specification reads it as octal.
// Docker accepts it only from a variable, and reads it as decimal.
func (d *document) fileMode(s, key string) (int, error) {
	digits, octal := strings.CutPrefix(s, "0o")
	base := 8
	if d.interpolated[key] && !octal {
		base = 10
		if len(s) > 1 && s[0] == '0' {
			d.warnf(d.at(key), "a mode from a variable is read as a decimal number, as docker stack deploy does; write 0o%s for octal", s[1:])
		}
	}
	mode, err := strconv.ParseUint(digits, base, 31)
	if err != nil {
		return 0, fmt.Errorf("%.40q is not a file mode; write it as 0o440", s)
	}
	return int(mode), nil
}

func parseInteger(s string, t reflect.Type) (int, error) {
	minimum, maximum := int64(math.MinInt), int64(math.MaxInt)
	if t.Kind() == reflect.Uint32 {
		maximum = math.MaxInt32
	}
	if t.Kind() == reflect.Uint32 || t.Kind() == reflect.Uint64 {
		minimum = 0
	}
	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrSyntax):
		return 0, fmt.Errorf("%.40q is not an integer", s)
	case err != nil || n < minimum || n > maximum:
		return 0, fmt.Errorf("%.40s is out of range: must be from %d to %d", s, minimum, maximum)
	}
	return int(n), nil
}

func parseSize(s string) (int, error) {
	n, err := units.RAMInBytes(s)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%.40q is not a size; write it as 512M or 2G", s)
	}
	return int(n), nil
}

// parseBool accepts the booleans of YAML 1.1, as Docker does.
func parseBool(s string) (bool, error) {
	switch strings.ToLower(s) {
	case "true", "yes", "y", "on":
		return true, nil
	case "false", "no", "n", "off":
		return false, nil
	}
	return false, fmt.Errorf("must be true or false, not %.40q", s)
}

func (d *document) checkCommand(command, key string) error {
	words, err := shlex.Split(command)
	if err != nil {
		return errors.New("has an unclosed quote or ends with a backslash; fix it, or write the command as a list")
	}
	if strings.Contains(command, " #") && !slices.ContainsFunc(words, func(w string) bool { return strings.Contains(w, "#") }) {
		d.warnf(d.at(key), "the words from # on are a comment; to pass them, write the command as a list")
	}
	return nil
}

// checkShortVolume checks [SOURCE:]TARGET[:OPTION,…], whose unknown options Docker skips silently.
func (d *document) checkShortVolume(s, key string) error {
	volume, err := loader.ParseVolume(s)
	if err != nil {
		return fmt.Errorf("%w; write SOURCE:TARGET[:OPTIONS]", err)
	}
	options, ok := strings.CutPrefix(s, volume.Source+":"+volume.Target+":")
	if !ok {
		return nil
	}
	for option := range strings.SplitSeq(options, ",") {
		if !slices.Contains([]string{"ro", "rw", "nocopy", "private", "rprivate", "shared", "rshared", "slave", "rslave"}, option) {
			d.warnf(d.at(key), "the option %.40q is ignored: a stack supports ro, rw, nocopy and the propagation modes", option)
		}
	}
	return nil
}

// hostsList converts extra_hosts from a mapping, which may give a host several addresses.
func hostsList(hosts mapping) []any {
	var out []any
	for host, addresses := range hosts {
		for _, address := range list(addresses) {
			out = append(out, host+":"+text(address))
		}
	}
	slices.SortFunc(out, func(a, b any) int { return cmp.Compare(text(a), text(b)) })
	return out
}
