package engines

import (
	"archive/tar"
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// databaseImage holds Debian's redis-server and redis-cli, a shell and a few tools. It has no
// entrypoint. Its default command keeps the database in /data and syncs every write.
const databaseImage = "localhost:1/redis:1"

// loadDatabase implements "load-database", which gives the script's engines the image $DATABASE.
func loadDatabase(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: load-database")
	}
	ts.Check(publishDatabase(ts.Value(scriptEngines{}).([]*Engine)))
	ts.Setenv("DATABASE", databaseImage)
}

// publishDatabase builds databaseImage from this machine's programs and has the engines pull it.
func publishDatabase(engines []*Engine) error {
	layer, err := layerOf("redis-server", "redis-cli", "sh", "cat", "chmod", "env", "ls", "sleep", "stty")
	if err != nil {
		return err
	}
	return publishEverywhere(Image{Name: databaseImage, Layer: layer, Config: ImageConfig{
		Env: []string{"PATH=/bin"},
		Cmd: []string{"redis-server", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always", "--protected-mode", "no"},
	}}, engines)
}

// layerOf returns an image layer with the programs in /bin, their libraries, /data and /tmp.
func layerOf(programs ...string) ([]byte, error) {
	files := map[string]string{} // the path on this machine, by the path in the image
	for _, program := range programs {
		path, err := exec.LookPath(program)
		if err != nil {
			return nil, fmt.Errorf("the database image needs Debian's redis-server and redis-tools: %w", err)
		}
		if err := addProgram(files, "/bin/"+program, path); err != nil {
			return nil, err
		}
	}
	return layerWith(files)
}

// addProgram adds the program at path to files under a name, and its libraries.
func addProgram(files map[string]string, name, path string) error {
	libraries, err := exec.Command("ldd", path).Output()
	if err != nil {
		return fmt.Errorf("list the libraries of %s: %w", path, err)
	}
	files[name] = path
	for word := range strings.FieldsSeq(string(libraries)) {
		if strings.HasPrefix(word, "/") {
			files[word] = word
		}
	}
	return nil
}

// layerWith returns an image layer with files of this machine, by their path in the image, and /data and /tmp.
func layerWith(files map[string]string) ([]byte, error) {
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for _, dir := range []string{"data/", "tmp/"} {
		if err := w.WriteHeader(&tar.Header{Name: dir, Typeflag: tar.TypeDir, Mode: 0o1777}); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) { // the same files must give the same digest
		content, err := os.ReadFile(files[name])
		if err != nil {
			return nil, err
		}
		if err := w.WriteHeader(&tar.Header{Name: name[1:], Mode: 0o755, Size: int64(len(content))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return layer.Bytes(), nil
}
