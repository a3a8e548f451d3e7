package specflags

import (
	"encoding/csv"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/go-units"

	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
)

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
			return fmt.Errorf("invalid option %q: use KEY=VALUE with the key %s", field, output.OneOf(output.SortedKeys(options)))
		case seen[option]:
			return fmt.Errorf("option %s is given twice", key)
		}
		*option, seen[option] = value, true
	}
	return nil
}

// parseGenericResource parses KIND=COUNT.
func parseGenericResource(v string) (*api.GenericResource, error) {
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
	return &api.ContainerSpec_Ulimit{Name: command.KeyOf(v), Soft: u.Soft, Hard: u.Hard}, nil
}
