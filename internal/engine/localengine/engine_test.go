package localengine_test

import (
	"fmt"
	"net/http"
	"testing"

	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
)

// Pairing and the takeover keep one Engine for as long as swarmd runs.
func TestEngineIsReplacedWhileInUse(t *testing.T) {
	t.Parallel()
	fake := fakeengine.Start(t, "1.12", "1.41", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"Name":%q}`, r.URL.Path)
	})
	engine, err := localengine.New(fake.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	for _, api := range [][2]string{{"1.12", "1.41"}, {"1.44", "1.52"}, {"1.40", "1.54"}, {"1.24", "1.45"}} {
		fake.Upgrade(api[0], api[1])
		info, err := engine.Info(t.Context())
		if want := "/v" + api[1] + "/info"; err != nil || info.Name != want {
			t.Errorf("API %v: requested %q with error %v, want %s", api, info.Name, err, want)
		}
	}
}
