package engines

import (
	"io/fs"
	"os/exec"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"
)

// loadPostgresVersions implements "load-postgres-versions", which gives the first engine two major versions of
// PostgreSQL: Debian's as postgres:old, and a later one from conda-forge as postgres:new. Like the official images of
// versions 17 and 18, they expect their volume in different places: /data and /srv.
func loadPostgresVersions(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: load-postgres-versions")
	}
	debian := must(filepath.Glob("/usr/lib/postgresql/*"))
	link, err := exec.LookPath("pg_combinebackup")
	if len(debian) == 0 || err != nil {
		ts.Fatalf("this needs two versions of PostgreSQL: run .ci/install")
	}
	conda := filepath.Dir(filepath.Dir(must(filepath.EvalSymlinks(link))))
	importPostgres(ts, "postgres:old", "/data/old", debian[0], "/usr/share/postgresql/"+filepath.Base(debian[0]))
	shared := []string{conda + "/share/postgres.bki", conda + "/share/sql_features.txt"}
	for _, pattern := range []string{"*.sql", "*.sample", "extension/plpgsql*", "timezonesets", "tsearch_data", "zoneinfo/UTC"} {
		shared = append(shared, must(filepath.Glob(conda+"/share/"+pattern))...)
	}
	importPostgres(ts, "postgres:new", "/srv/new", conda, shared...)
}

// importPostgres makes an image of the PostgreSQL that is installed in home, with the files below some other paths.
func importPostgres(ts *testscript.TestScript, image, data, home string, shared ...string) {
	files := map[string]string{"/etc/passwd": "/etc/passwd", "/usr/share/zoneinfo/UTC": "/usr/share/zoneinfo/UTC"}
	for _, path := range []string{"/bin/sh", "/bin/sleep", "/bin/cat"} {
		ts.Check(addProgram(files, path, path))
	}
	for _, name := range []string{"bin/postgres", "bin/initdb", "bin/pg_isready", "bin/pg_dump", "bin/psql", "lib/plpgsql.so", "lib/dict_snowball.so"} {
		ts.Check(addProgram(files, home+"/"+name, home+"/"+name))
	}
	for _, root := range shared {
		ts.Check(filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				files[path] = path
			}
			return err
		}))
	}
	cleaned := map[string]string{} // conda-forge's programs find their libraries in bin/../lib
	for name, path := range files {
		cleaned[filepath.Clean(name)] = path
	}
	layer, err := layerWith(cleaned)
	ts.Check(err)
	const command = `CMD [ -d $PGDATA ] || { initdb --no-sync -A trust && echo host all all all trust >>$PGDATA/pg_hba.conf; }; ` +
		`exec postgres -h '*' -k /tmp -c jit=off`
	environment := "ENV PATH=" + home + "/bin:/bin PGDATA=" + data + " PGHOST=/tmp PGDATABASE=postgres TZ=UTC"
	ts.Check(ts.Value(scriptEngines{}).([]*Engine)[0].Import(image, layer, environment, "USER nobody", command))
}
