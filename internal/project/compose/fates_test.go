package compose

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"

	"skep/api"
)

// isBelowDroppedKey reports whether a key shares the fate of a parent that is not applied.
func isBelowDroppedKey(path string) bool {
	isApplied := func(row keyRow) bool { return row.fate == applied }
	for parent := parentOf(path); parent != ""; parent = parentOf(parent) {
		if rows := indexedKeys().rows[parent]; len(rows) > 0 && !slices.ContainsFunc(rows, isApplied) {
			return true
		}
	}
	return false
}

func TestEveryKeyOfTheSchemaHasAFate(t *testing.T) {
	t.Parallel()
	inSchema := map[string]bool{}
	for _, key := range schemaKeys(t, []byte(schema.Schema)) {
		inSchema[strings.Join(key, ".")] = true
	}
	for _, path := range sortedKeys(inSchema) {
		if len(indexedKeys().rows[path]) == 0 && !isBelowDroppedKey(path) {
			t.Errorf("%s has no row in keyTable", path)
		}
	}
	for path, rows := range indexedKeys().rows {
		if !inSchema[path] {
			t.Errorf("keyTable has a row for %s, which the schema lacks", path)
		}
		for i, row := range rows {
			if isLast := i == len(rows)-1; isLast != (row.values == "") {
				t.Errorf("%s: the last row, and no other, must be for all values", path)
			}
			if (row.fate == refused) != (row.refusal != "") {
				t.Errorf("%s: a refused key, and no other, must have a refusal", path)
			}
		}
	}
}

func TestManualListsTheKeysThatAreNotApplied(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile("../../../docs/reference/compose.md")
	if err != nil {
		t.Fatal(err)
	}
	fates := map[string]fate{"No effect": noEffect, "Differs": differs, "Refused": refused}
	sections := map[string]string{"Top level": "", "Service": "services", "Network": "networks"}
	type entry struct {
		key  string
		fate fate
	}
	listed := map[entry]bool{}
	tableRow := regexp.MustCompile(`(?m)^\| (No effect|Differs|Refused) \| (.*?) \| (.*?) \|`)
	for _, cells := range tableRow.FindAllStringSubmatch(string(manual), -1) {
		for name := range strings.SplitSeq(cells[3], ", ") {
			listed[entry{join(sections[cells[2]], strings.Trim(name, "`")), fates[cells[1]]}] = true
		}
	}
	withoutPlaceholders := strings.NewReplacer(".*", "", ".[]", "")
	for path, rows := range indexedKeys().rows {
		for _, row := range rows {
			if row.fate == applied || isBelowDroppedKey(path) {
				continue
			}
			e := entry{withoutPlaceholders.Replace(path), row.fate}
			if !listed[e] {
				t.Errorf("the manual lacks %s, or gives it another fate", e.key)
			}
			delete(listed, e)
		}
	}
	for e := range listed {
		t.Errorf("the manual gives %s a fate that keyTable does not", e.key)
	}
}

func TestKeyThatWasDroppedIsNotRefusedForADeployedService(t *testing.T) {
	t.Parallel()
	const file = `services: {web: {image: a, volumes: [{type: bind, source: /srv, target: /srv, bind: {recursive: disabled}}]}}`
	load := func(text, deployed string, ignore bool) (*Stack, error) {
		swarm := Swarm{Services: map[string]*api.ServiceSpec{deployed: {}}}
		return Load(t.Context(), Options{
			Name: "app", Compose: true, IgnoreUnsupported: ignore, Files: []string{write(t, t.TempDir(), "compose.yml", text)},
			Swarm: func(string) Swarm { return swarm },
		})
	}
	if _, err := load(file, "app_other", false); err == nil || !strings.Contains(err.Error(), "bind.recursive: the service could get more access") {
		t.Errorf("a new service: got %v, want a refusal", err)
	}
	for deployed, ignore := range map[string]bool{"app_web": false, "app_other": true} {
		stack, err := load(file, deployed, ignore)
		if err != nil {
			t.Fatalf("with %s deployed: %v", deployed, err)
		}
		if want := "services.web.volumes.0.bind.recursive: ignored: not supported in a stack"; !strings.Contains(fmt.Sprint(stack.Warnings), want) {
			t.Errorf("with %s deployed: got %v, want %q", deployed, stack.Warnings, want)
		}
	}
	if _, err := loadProjectIn(t, map[string]string{"compose.yml": file}); err != nil {
		t.Errorf("without a swarm to ask: %v", err)
	}
	if _, err := load(`services: {web: {image: a, pre_stop: [{command: a}]}}`, "app_web", false); err == nil {
		t.Error("a deployed service may add a hook")
	}
}
