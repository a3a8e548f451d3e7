package engines

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/vishvananda/netns"
)

// registryHost begins the names of the test images. Each host finds the registry of its own lab there, so the labs can
// have different images under one name, and a fault of the network does not cut a host off from its images.
const registryHost = "localhost:1"

// Image is an image with one layer.
type Image struct {
	// Name has the form localhost:1/REPOSITORY:TAG.
	Name string
	// Layer is a tar archive.
	Layer  []byte
	Config ImageConfig
}

// ImageConfig has the settings of an image's containers.
type ImageConfig = v1.Config

// Publish puts an image into the registry of the engines' lab, and has them pull it.
func Publish(image Image, engines ...*Engine) error {
	if err := engines[0].lab.registry.add(image); err != nil {
		return err
	}
	return pull(image.Name, engines)
}

func pull(image string, engines []*Engine) error {
	for _, e := range engines {
		if _, err := e.dockerWithin(importLimit, nil, []string{"pull", "--quiet", image}); err != nil {
			return err
		}
	}
	return nil
}

// imageRegistry is a registry in the test process. It needs no login, and also accepts pushes.
type imageRegistry struct{ http.Handler }

func newRegistry(blobs registry.BlobHandler) imageRegistry {
	return imageRegistry{registry.New(registry.WithBlobHandler(blobs), registry.Logger(silentLog()))}
}

func silentLog() *log.Logger { return log.New(io.Discard, "", 0) }

// add stores an image. Its digest depends on nothing else, so it is the same in every registry.
func (r imageRegistry) add(image Image) error {
	repository, tag, _ := strings.Cut(strings.TrimPrefix(image.Name, registryHost+"/"), ":")
	layer, err := wrapInGzip(image.Layer)
	if err != nil {
		return err
	}
	created := v1.Time{Time: time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)}
	config, err := json.Marshal(v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, Config: image.Config, Created: created, History: []v1.History{{Created: created}},
		RootFS: v1.RootFS{Type: "layers", DiffIDs: []v1.Hash{digestOf(image.Layer)}},
	})
	if err != nil {
		return err
	}
	storedConfig, configErr := r.addBlob(repository, types.DockerConfigJSON, config)
	storedLayer, layerErr := r.addBlob(repository, types.DockerLayer, layer)
	manifest, err := json.Marshal(v1.Manifest{
		SchemaVersion: 2, MediaType: types.DockerManifestSchema2, Config: storedConfig, Layers: []v1.Descriptor{storedLayer},
	})
	if err := errors.Join(configErr, layerErr, err); err != nil {
		return err
	}
	return r.create(http.MethodPut, "/v2/"+repository+"/manifests/"+tag, types.DockerManifestSchema2, manifest)
}

func (r imageRegistry) addBlob(repository string, kind types.MediaType, content []byte) (v1.Descriptor, error) {
	blob := v1.Descriptor{MediaType: kind, Size: int64(len(content)), Digest: digestOf(content)}
	return blob, r.create(http.MethodPost, "/v2/"+repository+"/blobs/uploads/?digest="+blob.Digest.String(), kind, content)
}

func (r imageRegistry) create(method, path string, kind types.MediaType, content []byte) error {
	request, response := httptest.NewRequest(method, path, bytes.NewReader(content)), httptest.NewRecorder()
	request.Header.Set("Content-Type", string(kind))
	r.ServeHTTP(response, request)
	if response.Code != http.StatusCreated {
		return fmt.Errorf("%s %s: status %d: %s", method, path, response.Code, response.Body)
	}
	return nil
}

func digestOf(content []byte) v1.Hash {
	return v1.Hash{Algorithm: "sha256", Hex: fmt.Sprintf("%x", sha256.Sum256(content))}
}

// serve serves the registry at registryHost, in the network namespace of a process. Until the caller closes the server,
// that namespace outlives its processes.
func (r imageRegistry) serve(pid int) (*httptest.Server, error) {
	config, err := registryTLS()
	if err != nil {
		return nil, err
	}
	listener, err := listenInNetworkOf(pid, registryHost)
	if err != nil {
		return nil, err
	}
	server := &httptest.Server{Listener: tls.NewListener(listener, config), Config: &http.Server{Handler: r, ErrorLog: silentLog()}}
	server.Start()
	return server, nil
}

func listenInNetworkOf(pid int, address string) (net.Listener, error) {
	resolved, err := net.ResolveTCPAddr("tcp4", address)
	if err != nil {
		return nil, err
	}
	// The thread must return to its own namespace and live on: if it ended, the engines that it has started would be killed.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := netns.Get()
	if err != nil {
		return nil, err
	}
	defer func() { _ = own.Close() }()
	other, err := netns.GetFromPid(pid)
	if err != nil {
		return nil, err
	}
	defer func() { _ = other.Close() }()
	if err := netns.Set(other); err != nil {
		return nil, err
	}
	listener, err := net.ListenTCP("tcp4", resolved)
	return listener, errors.Join(err, netns.Set(own))
}
