package shippedclient

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

const (
	// repository names every temporary tag.
	repository       = "skep-upload"
	repositoryPath   = "/v2/" + repository
	maxManifestBytes = 4 << 20
)

// registry accepts the pushes of one image, and keeps the needed layers.
//
// An engine asks for a blob by the digest of its compressed content, which only the manifest relates to a layer,
// and the manifest comes last. The registry therefore claims to have every blob, until a manifest has shown which
// ones it needs. A second push then sends those. Docker's classic image store sends new layers without asking.
type registry struct {
	dir         string
	all, needed []string // layers, by the digest of their uncompressed content
	// allowance is how many more bytes all requests together may have. Any local user can connect.
	allowance atomic.Int64

	mu    sync.Mutex
	blobs map[string]string // the layer that a manifest has listed each blob for
	files map[string]layerFile
}

func newRegistry(dir string, all, needed []string, allowance int64) *registry {
	r := &registry{dir: dir, all: all, needed: needed, blobs: map[string]string{}, files: map[string]layerFile{}}
	r.allowance.Store(allowance)
	return r
}

// chargedBody is a request body that uses up an allowance.
type chargedBody struct {
	io.ReadCloser
	allowance *atomic.Int64
}

func (b chargedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.allowance.Add(-int64(n)) < 0 {
		return 0, errors.New("the uploads are larger than the image")
	}
	return n, err
}

func (r *registry) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v2/{$}", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("HEAD "+repositoryPath+"/blobs/{digest}", r.describeBlob)
	mux.HandleFunc(repositoryPath+"/blobs/uploads/", r.upload)
	mux.HandleFunc("HEAD "+repositoryPath+"/manifests/", http.NotFound)
	mux.HandleFunc("PUT "+repositoryPath+"/manifests/", r.readManifest)
	return mux
}

// layers returns the needed layers that have arrived.
func (r *registry) layers() map[string]layerFile {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.files)
}

// wantsMore reports whether another push would bring a needed layer.
func (r *registry) wantsMore() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(r.blobs)), r.lacks)
}

// lacks is called with r.mu held.
func (r *registry) lacks(layer string) bool {
	return slices.Contains(r.needed, layer) && r.files[layer].path == ""
}

func (r *registry) describeBlob(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	blob := request.PathValue("digest")
	if r.lacks(r.blobs[blob]) {
		http.NotFound(w, request)
		return
	}
	w.Header().Set("Docker-Content-Digest", blob)
	w.Header().Set("Content-Length", "1") // engines require a size, and only copy it into the manifest
}

// upload serves every step of an upload. Engines send a whole blob in one of them.
func (r *registry) upload(w http.ResponseWriter, request *http.Request) {
	size, err := r.store(chargedBody{request.Body, &r.allowance})
	if err != nil {
		// An engine would retry after a server error. The caller meets a full disk again when it saves the image.
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	w.Header().Set("Location", repositoryPath+"/blobs/uploads/1")
	w.Header().Set("Docker-Upload-UUID", "1")
	w.Header().Set("Range", fmt.Sprintf("0-%d", max(size-1, 0)))
	if request.Method != http.MethodPut {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	w.Header().Set("Docker-Content-Digest", request.URL.Query().Get("digest"))
	w.WriteHeader(http.StatusCreated)
}

// store reads a blob, and keeps it if its content is that of a needed layer.
func (r *registry) store(blob io.Reader) (size int64, err error) {
	f, err := os.CreateTemp(r.dir, "blob-")
	if err != nil {
		return 0, err
	}
	defer f.Close()
	layer, err := uncompressedDigest(io.TeeReader(blob, f))
	if err != nil {
		return 0, errors.Join(err, os.Remove(f.Name()))
	}
	if size, err = f.Seek(0, io.SeekCurrent); err != nil {
		return 0, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.lacks(layer) {
		return size, os.Remove(f.Name())
	}
	r.files[layer] = layerFile{f.Name(), size}
	return size, nil
}

func uncompressedDigest(blob io.Reader) (string, error) {
	content, err := decompress(bufio.NewReaderSize(blob, readBufferBytes))
	if err != nil {
		return "", err
	}
	defer content.Close()
	sum, err := digest.FromReader(content)
	return sum.String(), err
}

// readManifest notes the blobs of a manifest. One of another platform may match too, which only costs time.
func (r *registry) readManifest(w http.ResponseWriter, request *http.Request) {
	var manifest ocispec.Manifest
	content, err := io.ReadAll(http.MaxBytesReader(w, chargedBody{request.Body, &r.allowance}, maxManifestBytes))
	if err != nil || json.Unmarshal(content, &manifest) != nil {
		http.Error(w, "invalid manifest", http.StatusBadRequest)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(manifest.Layers) == len(r.all) {
		for n, blob := range manifest.Layers {
			r.blobs[blob.Digest.String()] = r.all[n]
		}
	}
	w.Header().Set("Docker-Content-Digest", digest.FromBytes(content).String())
	w.WriteHeader(http.StatusCreated)
}
