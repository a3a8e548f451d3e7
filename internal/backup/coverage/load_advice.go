package coverage

import (
	"fmt"
	"regexp"
	"strings"

	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/store"
)

// Every role may read the advice, so these patterns match no literal password.
const (
	shellVariable = `(?:\$\w+|"\$\w+")`
	shellName     = `(\w[\w-]*|` + shellVariable + `)`
)

// neutralOption matches the options of a dump that make no difference to its load.
var neutralOption = regexp.MustCompile(` (-Z ?0|--single-transaction|--routines|--events|--quick)\b`)

// loadCommands pairs the usual backup commands with the templates of their load commands.
var loadCommands = []struct{ dump, load string }{
	{`pg_dump -U ?` + shellName + ` (?:-d )?` + shellName, `psql -U $1 -v ON_ERROR_STOP=1 $2`},
	{
		`pg_dump (?:-Fc -U ?` + shellName + `|-U ?` + shellName + ` -Fc) (?:-d )?` + shellName,
		`pg_restore -U $1$2 -d template1 --clean --if-exists --create --exit-on-error`,
	},
	{
		`pg_dumpall -U ?` + shellName, // the load first drops what the image and its init scripts have created
		`psql -U $1 -Atc "SELECT format('DROP DATABASE %I;', datname) FROM pg_database WHERE NOT datistemplate" ` +
			`-c "SELECT format('DROP ROLE %I;', rolname) FROM pg_roles WHERE left(rolname, 3) <> 'pg_' AND rolname <> user" template1 | ` +
			`psql -U $1 -v ON_ERROR_STOP=1 template1 && createdb -U $1 postgres && ` +
			`sed "/^CREATE ROLE $1;/d; /^ALTER ROLE $1 WITH/d" | psql -U $1 -v ON_ERROR_STOP=1 postgres`,
	},
	{`(mariadb|mysql)-?dump -u ?` + shellName + ` (-p` + shellVariable + `) ` + shellName, `$1 -u$2 $3 $4`},
}

// loadCommandFor returns the command that loads the output of a backup command, or "" if that is not known.
func loadCommandFor(dump string) string {
	dump = neutralOption.ReplaceAllString(strings.TrimSpace(dump), "")
	for _, known := range loadCommands {
		if pattern := regexp.MustCompile("^" + known.dump + "$"); pattern.MatchString(dump) {
			return pattern.ReplaceAllString(dump, known.load)
		}
	}
	return ""
}

// LoadAdvice says how to give the service of an output a load command.
func LoadAdvice(output *Item) string {
	svc := output.Command.Service
	load, remark := loadCommandFor(labelsOf(svc)[state.BackupCommandLabel]), "which restarts nothing"
	if load == "" {
		load, remark = "COMMAND", "where COMMAND reads the dump from standard input ('swarmctl volume restore --help' has examples)"
	}
	return fmt.Sprintf("to let a restore load it, run 'swarmctl service update %s --detach --label-add %s', %s",
		escape.Argument(store.NameOf(svc)), escape.Argument(state.BackupLoadLabel+"="+load), remark)
}
