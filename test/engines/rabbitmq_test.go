package engines

import (
	"io/fs"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"
)

// rabbitMQImage runs Debian's RabbitMQ, which keeps its data in a folder of /data that is named after its host.
const rabbitMQImage = "localhost:1/rabbitmq:1"

// loadRabbitMQ implements "load-rabbitmq", which gives the script's engines that image.
func loadRabbitMQ(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: load-rabbitmq")
	}
	scripts := must(filepath.Glob("/usr/lib/rabbitmq/lib/*/sbin"))
	if len(scripts) == 0 {
		ts.Fatalf("this needs Debian's rabbitmq-server: install it")
	}
	files := map[string]string{"/etc/passwd": "/etc/passwd"}
	for _, dir := range []string{"/usr/lib/erlang", filepath.Dir(scripts[0])} {
		ts.Check(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				files[path] = path
			}
			return err
		}))
	}
	programs := must(filepath.Glob("/usr/lib/erlang/erts-*/bin/beam.smp"))
	programs = append(programs, must(filepath.Glob("/usr/lib/erlang/erts-*/bin/epmd"))...)
	programs = append(programs, must(filepath.Glob("/usr/lib/erlang/lib/crypto-*/priv/lib/crypto.so"))...)
	for _, name := range []string{"sh", "basename", "cat", "df", "dirname", "env", "ls", "readlink", "sed", "uname"} {
		programs = append(programs, "/bin/"+name)
	}
	for _, path := range programs {
		ts.Check(addProgram(files, path, path))
	}
	files["/usr/bin/env"] = "/bin/env"
	layer, err := layerWith(files)
	ts.Check(err)
	config := ImageConfig{Cmd: []string{"rabbitmq-server"}, Env: []string{
		"PATH=" + scripts[0] + ":/usr/lib/erlang/bin:/bin", "HOME=/data", "LANG=C.UTF-8", "ELIXIR_ERL_OPTIONS=+fnu",
		"RABBITMQ_MNESIA_BASE=/data/mnesia", "RABBITMQ_LOG_BASE=/tmp", "RABBITMQ_LOGS=-",
	}}
	ts.Check(Publish(Image{Name: rabbitMQImage, Layer: layer, Config: config}, ts.Value(scriptEngines{}).([]*Engine)...))
}
