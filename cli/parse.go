package cli

import (
	"encoding/csv"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/docker/go-units"

	"skep/api"
)

func parseAll[T any](values []string, parse func(string) (T, error)) ([]T, error) {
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

// parseEnum looks v up among the values of a protobuf enum, ignoring case.
func parseEnum[E ~int32](v string, values map[string]int32) (E, error) {
	n, ok := values[strings.ToUpper(v)]
	if !ok {
		return 0, fmt.Errorf("invalid value %q: choose %s", v, strings.ToLower(oneOf(sortedKeys(values))))
	}
	return E(n), nil
}

// oneOf formats "a, b or c".
func oneOf(choices []string) string {
	last := len(choices) - 1
	if last < 1 {
		return strings.Join(choices, "")
	}
	return strings.Join(choices[:last], ", ") + " or " + choices[last]
}

// splitFields splits a flag's long form, which is one CSV record.
func splitFields(v string) ([]string, error) {
	r := csv.NewReader(strings.NewReader(v))
	r.LazyQuotes = true // templates contain quotes
	records, err := r.ReadAll()
	if err != nil || len(records) != 1 {
		return nil, fmt.Errorf("%q is not a comma-separated list on one line", v)
	}
	return records[0], nil
}

// parseOptions stores the value of each KEY=VALUE field in options[KEY].
func parseOptions(fields []string, options map[string]*string) error {
	seen := map[*string]bool{}
	for _, field := range fields {
		key, value, _ := strings.Cut(field, "=")
		option := options[strings.ToLower(strings.TrimSpace(key))]
		switch {
		case option == nil || value == "":
			return fmt.Errorf("invalid option %q: use KEY=VALUE with the key %s", field, oneOf(sortedKeys(options)))
		case seen[option]:
			return fmt.Errorf("option %s is given twice", key)
		}
		*option, seen[option] = value, true
	}
	return nil
}

// parseCPUs parses a number of CPUs, "0.5", into billionths.
func parseCPUs(v string) (int64, error) {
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

// parseBytes parses a size, "512m" or "2GiB", into bytes; units are powers of 1024.
func parseBytes(v string) (int64, error) {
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

// parseGeneric parses KIND=COUNT.
func parseGeneric(v string) (*api.GenericResource, error) {
	kind, number, ok := strings.Cut(v, "=")
	count, err := strconv.ParseInt(number, 10, 64)
	if !ok || kind == "" || err != nil {
		return nil, fmt.Errorf("%q is not KIND=COUNT, such as gpu=1", v)
	}
	return &api.GenericResource{Resource: &api.GenericResource_DiscreteResourceSpec{
		DiscreteResourceSpec: &api.DiscreteGenericResource{Kind: kind, Value: count}}}, nil
}

// parseUlimit parses NAME=SOFT[:HARD].
func parseUlimit(v string) (*api.ContainerSpec_Ulimit, error) {
	// Engines accept upper-case names and the address space limit, which go-units rejects.
	checked := strings.ToLower(v)
	if limits, ok := strings.CutPrefix(checked, "as="); ok {
		checked = "rss=" + limits
	}
	u, err := units.ParseUlimit(checked)
	if err != nil {
		return nil, fmt.Errorf("%q is not NAME=SOFT[:HARD], such as nofile=1024:2048: %w", v, err)
	}
	return &api.ContainerSpec_Ulimit{Name: keyOf(v), Soft: u.Soft, Hard: u.Hard}, nil
}
