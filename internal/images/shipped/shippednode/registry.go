package shippednode

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/state"
)

// stallTimeout is how long a manager may send nothing before the next one is asked.
const stallTimeout = 15 * time.Second

var blobPath = regexp.MustCompile(`^/v2/(.+)/(?:manifests|blobs)/([^/]+)$`)

// Dial connects to one manager.
type Dial func() (*grpc.ClientConn, error)

// Registry is an http.Handler. It returns the managers in the order in which they are asked.
type Registry func() []Dial

func (managers Registry) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	user, token, given := r.BasicAuth()
	match := blobPath.FindStringSubmatch(r.URL.Path)
	switch {
	case !given:
		w.Header().Set("WWW-Authenticate", `Basic realm="skep"`)
		refuse(w, http.StatusUnauthorized, "UNAUTHORIZED", "only the tasks of the swarm can pull shipped images")
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		refuse(w, http.StatusMethodNotAllowed, "UNSUPPORTED", "this registry is read-only: use 'swarmctl image push'")
	case r.URL.Path == "/v2/":
	case match == nil:
		refuse(w, http.StatusNotFound, "NAME_UNKNOWN", "this registry serves only manifests and blobs")
	default:
		p := &pull{w: w, request: &skep.PullBlobRequest{
			Reference: state.ImageHost + "/" + match[1] + "@sha256:" + user, Token: token,
			Digest: match[2], Describe: r.Method == http.MethodHead,
		}}
		p.serve(r.Context(), managers())
	}
}

func refuse(w http.ResponseWriter, httpStatus int, code, message string) {
	type entry struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(httpStatus)
	_ = json.NewEncoder(w).Encode(map[string][]entry{"errors": {{code, message}}}) // the client may be gone
}

// pull is one response. If a manager fails midway, the next continues at the same offset.
type pull struct {
	w       http.ResponseWriter
	request *skep.PullBlobRequest
	began   bool
}

func (p *pull) serve(ctx context.Context, managers []Dial) {
	err := errors.New("no manager is known")
	for _, dial := range managers {
		if err = p.from(ctx, dial); err == nil {
			return
		}
	}
	switch {
	case p.began: // the client notices that the body is short, or has another digest
	case status.Code(err) == codes.NotFound:
		refuse(p.w, http.StatusNotFound, "BLOB_UNKNOWN", status.Convert(err).Message())
	default:
		refuse(p.w, http.StatusServiceUnavailable, "UNAVAILABLE", "no manager sent the image: "+status.Convert(err).Message())
	}
}

func (p *pull) from(ctx context.Context, dial Dial) error {
	conn, err := dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(stallTimeout, cancel)
	defer stalled.Stop()
	stream, err := skep.NewImageLayersClient(conn).PullBlob(ctx, p.request)
	if err != nil {
		return err
	}
	for {
		chunk, err := stream.Recv()
		if stalled.Stop(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if !p.began {
			p.began = true
			p.w.Header().Set("Content-Type", chunk.MediaType)
			p.w.Header().Set("Content-Length", strconv.FormatUint(chunk.Size, 10))
			p.w.Header().Set("Docker-Content-Digest", p.request.Digest)
		}
		if _, err := p.w.Write(chunk.Data); err != nil {
			return err
		}
		p.request.Offset += uint64(len(chunk.Data))
		stalled.Reset(stallTimeout)
	}
}
