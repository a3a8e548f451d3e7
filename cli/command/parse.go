package command

import (
	"fmt"
	"math"
	"math/big"
	"strings"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/cli/output"
	"skep/internal/sys/timespan"
)

// ParseAll parses each value, and stops at the first error.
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

// KeyOf returns the KEY of KEY[=VALUE].
func KeyOf(pair string) string {
	key, _, _ := strings.Cut(pair, "=")
	return key
}
