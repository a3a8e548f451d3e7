package command

import (
	"encoding/csv"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/cli/output"
	"skep/internal/sys/timespan"
)

func ParseAll[T any](values []string, parse func(string) (T, error)) ([]T, error) {
	var out []T
	for _, v := range values {
		parsed, err := parse(v)
		if err != nil {
			return nil, err
		}
		out = append(out, parsed)
	}
	return out, nil
}

// ParseEnum looks v up among the values of a protobuf enum, ignoring case.
func ParseEnum[E ~int32](v string, values map[string]int32) (E, error) {
	n, ok := values[strings.ToUpper(v)]
	if !ok {
		return 0, fmt.Errorf("invalid value %q: choose %s", v, strings.ToLower(output.OneOf(output.SortedKeys(values))))
	}
	return E(n), nil
}

// SplitFields splits a flag's long form, which is one CSV record.
func SplitFields(v string) ([]string, error) {
	r := csv.NewReader(strings.NewReader(v))
	r.LazyQuotes = true // templates contain quotes
	records, err := r.ReadAll()
	if err != nil || len(records) != 1 {
		return nil, fmt.Errorf("%q is not a comma-separated list on one line", v)
	}
	return records[0], nil
}

// ParseOptions stores the value of each KEY=VALUE field in options[KEY].
func ParseOptions(fields []string, options map[string]*string) error {
	seen := map[*string]bool{}
	for _, field := range fields {
		key, value, _ := strings.Cut(field, "=")
		option := options[strings.ToLower(strings.TrimSpace(key))]
		switch {
		case option == nil || value == "":
			return fmt.Errorf("invalid option %q: use KEY=VALUE with the key %s", field, output.OneOf(output.SortedKeys(options)))
		case seen[option]:
			return fmt.Errorf("option %s is given twice", key)
		}
		*option, seen[option] = value, true
	}
	return nil
}

// ParseCPUs parses a number of CPUs, "0.5", into billionths.
func ParseCPUs(v string) (int64, error) {
	cpus, ok := new(big.Rat).SetString(v)
	if !ok {
		return 0, fmt.Errorf("%q is not a number of CPUs, such as 0.5", v)
	}
	nano := cpus.Mul(cpus, big.NewRat(1e9, 1))
	if !nano.IsInt() || !nano.Num().IsInt64() || nano.Sign() < 0 {
		return 0, fmt.Errorf("%q is not a number of CPUs: it must be non-negative, with at most nine decimals", v)
	}
	return nano.Num().Int64(), nil
}

// ParseBytes parses a size, "512m" or "2GiB", into bytes; units are powers of 1024.
func ParseBytes(v string) (int64, error) {
	size := strings.ToLower(v)
	if strings.HasSuffix(size, "i") { // go-units knows "MiB" but not "Mi"
		size += "b"
	}
	n, err := units.RAMInBytes(size)
	// An overflow yields the smallest or largest int64, depending on the processor.
	if err != nil || n < 0 || n == math.MaxInt64 {
		return 0, fmt.Errorf("%q is not a size, such as 512m or 2GiB", v)
	}
	return n, nil
}

// ParseGeneric parses KIND=COUNT.
func ParseGeneric(v string) (*api.GenericResource, error) {
	kind, number, ok := strings.Cut(v, "=")
	count, err := strconv.ParseInt(number, 10, 64)
	if !ok || kind == "" || err != nil {
		return nil, fmt.Errorf("%q is not KIND=COUNT, such as gpu=1", v)
	}
	return &api.GenericResource{Resource: &api.GenericResource_DiscreteResourceSpec{
		DiscreteResourceSpec: &api.DiscreteGenericResource{Kind: kind, Value: count}}}, nil
}

// ParseUlimit parses NAME=SOFT[:HARD].
func ParseUlimit(v string) (*api.ContainerSpec_Ulimit, error) {
	// Engines accept upper-case names and the address space limit, which go-units rejects.
	checked := strings.ToLower(v)
	if limits, ok := strings.CutPrefix(checked, "as="); ok {
		checked = "rss=" + limits
	}
	u, err := units.ParseUlimit(checked)
	if err != nil {
		return nil, fmt.Errorf("%q is not NAME=SOFT[:HARD], such as nofile=1024:2048: %w", v, err)
	}
	return &api.ContainerSpec_Ulimit{Name: KeyOf(v), Soft: u.Soft, Hard: u.Hard}, nil
}

// OrNew returns *p, allocating it first if it is nil.
func OrNew[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

// SinceFlag converts the value of --since. It returns nil if the flag is not set.
func SinceFlag(value string, now time.Time) (*timestamppb.Timestamp, error) {
	if value == "" {
		return nil, nil
	}
	at, ok := ParseSince(value, now)
	if !ok {
		return nil, fmt.Errorf("--since %q is neither a timestamp, such as 2026-01-02T15:04:05Z, nor a duration, such as 10m", value)
	}
	return timestamppb.New(at), nil
}

// ParseSince parses an age, Unix time, or a date or timestamp. The default zone is that of now.
func ParseSince(v string, now time.Time) (time.Time, bool) {
	if ago, err := timespan.Parse(v); err == nil {
		return now.Add(-ago), true
	}
	// A smaller number is more likely an age without a unit, or a date without dashes.
	const minUnixTime = 1e8 * time.Second
	if unix, err := time.ParseDuration(v + "s"); err == nil && unix >= minUnixTime {
		return time.Unix(0, 0).Add(unix), true
	}
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		for _, zone := range []string{"Z07:00", ""} {
			if at, err := time.ParseInLocation(layout+zone, v, now.Location()); err == nil {
				return at, true
			}
		}
	}
	return time.Time{}, false
}
