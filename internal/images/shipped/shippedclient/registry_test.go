package shippedclient

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func compressed(t *testing.T, content string) []byte {
	t.Helper()
	var blob bytes.Buffer
	w := gzip.NewWriter(&blob)
	if _, err := w.Write([]byte(content)); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return blob.Bytes()
}

func call(r *registry, method, path string, body []byte) int {
	response := httptest.NewRecorder()
	r.handler().ServeHTTP(response, httptest.NewRequest(method, repositoryPath+path, bytes.NewReader(body)))
	return response.Code
}

// push sends the blobs that the registry lacks and then their manifest. It returns the positions of those it sent.
func push(t *testing.T, r *registry, blobs ...[]byte) (sent []int) {
	t.Helper()
	var manifest ocispec.Manifest
	for n, blob := range blobs {
		sum := digest.FromBytes(blob)
		manifest.Layers = append(manifest.Layers, ocispec.Descriptor{Digest: sum})
		if call(r, http.MethodHead, "/blobs/"+sum.String(), nil) == http.StatusOK {
			continue
		}
		sent = append(sent, n)
		if code := call(r, http.MethodPut, "/blobs/uploads/1?digest="+sum.String(), blob); code != http.StatusCreated {
			t.Fatalf("blob %d: status %d", n, code)
		}
	}
	content, _ := json.Marshal(manifest)
	if code := call(r, http.MethodPut, "/manifests/latest", content); code != http.StatusCreated {
		t.Fatalf("manifest: status %d", code)
	}
	return sent
}

func TestSecondPushSendsOnlyNeededLayers(t *testing.T) {
	layers := []string{digest.FromString("base").String(), digest.FromString("code").String(), digest.FromString("plain").String()}
	blobs := [][]byte{compressed(t, "base"), compressed(t, "code"), []byte("plain")}
	r := newRegistry(t.TempDir(), layers, layers[1:], 1<<20)
	if sent := push(t, r, blobs...); len(sent) > 0 || !r.wantsMore() {
		t.Fatalf("the first push sent %v, and the registry wants more: %t", sent, r.wantsMore())
	}
	if sent := push(t, r, blobs...); !slices.Equal(sent, []int{1, 2}) || r.wantsMore() {
		t.Fatalf("the second push sent %v, and the registry wants more: %t", sent, r.wantsMore())
	}
	for n := 1; n < len(layers); n++ {
		file := r.layers()[layers[n]]
		if content, err := os.ReadFile(file.path); !bytes.Equal(content, blobs[n]) || file.size != int64(len(content)) {
			t.Errorf("layer %d has %q and the size %d: %v", n, content, file.size, err)
		}
	}
}

func TestRegistryKeepsOnlyTheContentOfNeededLayers(t *testing.T) {
	layers := []string{digest.FromString("code").String()}
	whole := compressed(t, "code")
	for name, blob := range map[string][]byte{"other content": compressed(t, "other"), "cut off": whole[:len(whole)-1], "empty": nil} {
		r := newRegistry(t.TempDir(), layers, layers, 1<<20)
		call(r, http.MethodPatch, "/blobs/uploads/1", blob)
		if len(r.layers()) > 0 {
			t.Errorf("%s: the registry has kept the blob", name)
		}
	}
}

func TestRegistryLimitsAllUploadsTogether(t *testing.T) {
	r := newRegistry(t.TempDir(), nil, nil, 1000)
	for _, want := range []int{http.StatusAccepted, http.StatusForbidden} {
		if got := call(r, http.MethodPatch, "/blobs/uploads/1", make([]byte, 600)); got != want {
			t.Errorf("got status %d, want %d", got, want)
		}
	}
	if left, err := os.ReadDir(r.dir); err != nil || len(left) > 0 {
		t.Errorf("the folder has %v: %v", left, err)
	}
}
