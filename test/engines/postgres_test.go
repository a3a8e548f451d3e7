package engines

import (
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"
)

// postgresImage runs Debian's PostgreSQL with its data in /data/pg. It lets the user nobody in from anywhere.
const postgresImage = "localhost:1/postgres:1"

// loadPostgres implements "load-postgres N", which gives the script's first N engines the image $POSTGRES, and
// the script its psql. The image also has a shell and sqlite3.
func loadPostgres(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: load-postgres N")
	}
	n, err := strconv.Atoi(args[0])
	ts.Check(err)
	servers := must(filepath.Glob("/usr/lib/postgresql/*/bin/postgres"))
	if len(servers) == 0 {
		ts.Fatalf("this needs Debian's postgresql: install it")
	}
	bin := filepath.Dir(servers[0])
	home := filepath.Dir(bin)
	files := map[string]string{"/etc/passwd": "/etc/passwd", "/usr/share/zoneinfo/UTC": "/usr/share/zoneinfo/UTC"}
	for _, path := range []string{
		"/bin/sh", servers[0], bin + "/initdb", bin + "/pg_isready", home + "/lib/plpgsql.so", home + "/lib/dict_snowball.so",
		bin + "/pg_dump", bin + "/psql", "/bin/sqlite3", "/bin/sleep",
	} {
		ts.Check(addProgram(files, path, path))
	}
	ts.Check(filepath.WalkDir("/usr/share/postgresql/"+filepath.Base(home), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			files[path] = path
		}
		return err
	}))
	layer, err := layerWith(files)
	ts.Check(err)
	const command = `[ -d /data/pg ] || { initdb --no-sync -k -A trust && echo host all all all trust >>/data/pg/pg_hba.conf; }; ` +
		`exec postgres -h '*' -k /tmp -c jit=off`
	config := ImageConfig{
		Env: []string{"PATH=" + bin + ":/bin", "PGDATA=/data/pg", "TZ=UTC"}, User: "nobody", Cmd: []string{"/bin/sh", "-c", command},
	}
	ts.Check(Publish(Image{Name: postgresImage, Layer: layer, Config: config}, ts.Value(scriptEngines{}).([]*Engine)[:n]...))
	ts.Setenv("POSTGRES", postgresImage)
	ts.Setenv("PATH", bin+":"+ts.Getenv("PATH"))
}
