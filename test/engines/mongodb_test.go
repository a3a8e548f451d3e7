package engines

import (
	"os/exec"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"
)

// mongoDBImage has conda-forge's mongod and its shell, mongo.
const mongoDBImage = "localhost:1/mongo:1"

// loadMongoDB implements "load-mongodb", which gives the script's engines that image.
func loadMongoDB(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: load-mongodb")
	}
	link, err := exec.LookPath("mongod")
	if err != nil {
		ts.Fatalf("this needs mongod: run .ci/install")
	}
	bin := filepath.Dir(must(filepath.EvalSymlinks(link))) // the programs find their libraries relative to it
	found := map[string]string{}
	for _, path := range []string{bin + "/mongod", bin + "/mongo", "/bin/sh"} {
		ts.Check(addProgram(found, path, path))
	}
	files := map[string]string{}
	for name, path := range found {
		files[filepath.Clean(name)] = path
	}
	layer, err := layerWith(files)
	ts.Check(err)
	config := ImageConfig{Env: []string{"PATH=" + bin + ":/bin", "HOME=/tmp"}}
	ts.Check(Publish(Image{Name: mongoDBImage, Layer: layer, Config: config}, ts.Value(scriptEngines{}).([]*Engine)...))
}
