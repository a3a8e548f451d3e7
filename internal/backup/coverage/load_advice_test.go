package coverage

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestLoadCommandsAreThoseOfTheGuide(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../../docs/backups.md")
	labels := regexp.MustCompile(`skep.backup.command: (.*)\n +skep.backup.load-command: ([^\x60]*)`)
	pairs := labels.FindAllStringSubmatch(strings.NewReplacer("$$", "$", ">-", "").Replace(string(guide)), -1)
	if len(pairs) != 3 {
		t.Fatalf("got %d pairs: %v", len(pairs), err)
	}
	loads := map[string]string{
		`pg_dump -U "$USER" -d shop`:       `psql -U "$USER" -v ON_ERROR_STOP=1 shop`,
		"pg_dump -U shop shop | gzip":      "",
		"mariadb-dump -uroot -pheron shop": "",
	}
	for _, pair := range pairs {
		loads[pair[1]] = strings.Join(strings.Fields(pair[2]), " ")
	}
	for dump, want := range loads {
		if got := loadCommandFor(dump); got != want {
			t.Errorf("%s: got %q, want %q", dump, got, want)
		}
	}
}
