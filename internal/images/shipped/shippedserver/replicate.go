package shippedserver

import (
	"bytes"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/images/shipped"
	"skep/internal/images/shipped/layers"
	"skep/internal/state"
	"skep/model"
	"skep/store/collection"
)

const (
	listTimeout = 2 * time.Second
	// stallTimeout ends a copy from a manager that has stopped sending.
	stallTimeout = 30 * time.Second
)

// replicate returns once a majority of the voters has some layers, which this manager has.
func (s *Server) replicate(ctx context.Context, wanted []*skep.ImageLayer) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	voters := slices.DeleteFunc(s.Managers(), func(m Manager) bool { return !m.Voter })
	results := make(chan error, len(voters))
	for _, m := range voters {
		calls.Go(func() {
			var err error
			if m.Client != nil {
				_, err = m.Client.HoldLayers(ctx, &skep.HoldLayersRequest{Layers: wanted})
			} else if !m.Self {
				err = errors.New("it is unreachable")
			}
			if err != nil {
				err = fmt.Errorf("manager at %s: %s", m.Addr, status.Convert(err).Message())
			}
			results <- err
		})
	}
	var failures []string
	for done := range voters {
		if err := <-results; err != nil {
			failures = append(failures, err.Error())
		} else if done+1-len(failures) > len(voters)/2 {
			return nil
		}
	}
	return model.Errorf(model.Precondition, "a majority of the managers must store the image: %s", strings.Join(failures, "; "))
}

// HoldLayers implements skep.ImageLayersServer.
func (s *Server) HoldLayers(ctx context.Context, r *skep.HoldLayersRequest) (*skep.HoldLayersResponse, error) {
	for _, l := range r.GetLayers() {
		if err := s.hold(ctx, l.Digest, l.Size); err != nil {
			return nil, err
		}
	}
	return &skep.HoldLayersResponse{}, nil
}

// hold copies a layer here unless this manager has it. It waits for a copy that is in progress.
func (s *Server) hold(ctx context.Context, digest string, size uint64) error {
	if err := shipped.CheckDigest(digest); err != nil {
		return err
	}
	done := make(chan struct{})
	for {
		s.mu.Lock()
		if s.copying == nil {
			s.copying = map[string]chan struct{}{}
		}
		other := s.copying[digest]
		if other == nil {
			s.copying[digest] = done
		}
		s.mu.Unlock()
		if other == nil {
			break
		}
		select {
		case <-other:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.copying, digest)
		close(done)
	}()
	if _, held := s.Layers.Keep(digest); held {
		return nil
	}
	for _, m := range s.Managers() {
		if m.Client == nil {
			continue
		}
		if err := s.copyFrom(ctx, m.Client, digest, size); err == nil || model.KindOf(err) == model.Exhausted {
			return err
		}
	}
	return model.Errorf(model.NotFound, "layer %.19s could not be copied from any other manager", digest)
}

func (s *Server) copyFrom(ctx context.Context, from skep.ImageLayersClient, digest string, size uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(stallTimeout, cancel)
	defer stalled.Stop()
	stream, err := from.ReadLayer(ctx, &skep.ReadLayerRequest{Digest: digest})
	if err != nil {
		return err
	}
	_, err = s.Layers.Put(digest, &chunkReader{next: func() ([]byte, error) {
		stalled.Reset(stallTimeout)
		chunk, err := stream.Recv()
		return chunk.GetData(), err
	}}, layers.AtMost(size))
	return err
}

type chunkWriter struct {
	stream grpc.ServerStreamingServer[skep.BlobChunk]
}

func (w chunkWriter) Write(p []byte) (int, error) {
	return len(p), w.stream.Send(&skep.BlobChunk{Data: bytes.Clone(p)})
}

// ReadLayer implements skep.ImageLayersServer.
func (s *Server) ReadLayer(r *skep.ReadLayerRequest, stream grpc.ServerStreamingServer[skep.BlobChunk]) error {
	return s.Layers.Copy(chunkWriter{stream}, r.GetDigest(), 0)
}

// PullBlob implements skep.ImageLayersServer.
func (s *Server) PullBlob(r *skep.PullBlobRequest, stream grpc.ServerStreamingServer[skep.BlobChunk]) error {
	image, exists := collection.ShippedImages().Get(s.Store.Read(), state.ShippedImageID(r.GetReference()))
	if !exists || subtle.ConstantTimeCompare([]byte(image.Token), []byte(r.Token)) != 1 {
		return model.Errorf(model.NotFound, "the swarm has no image with this login")
	}
	for _, d := range image.Documents {
		if size := uint64(len(d.Content)); shipped.Digest(d.Content) == r.Digest {
			first := &skep.BlobChunk{Size: size, MediaType: d.MediaType}
			if !r.Describe {
				first.Data = d.Content[min(r.Offset, size):]
			}
			return stream.Send(first)
		}
	}
	if !slices.ContainsFunc(image.Layers, func(l *skep.ImageLayer) bool { return l.Digest == r.Digest }) {
		return model.Errorf(model.NotFound, "the image has no blob %.80q", r.Digest)
	}
	size, held := s.Layers.Keep(r.Digest)
	if !held {
		return model.Errorf(model.NotFound, "the manager lacks layer %.19s: see 'swarmctl cluster health'", r.Digest)
	}
	if err := stream.Send(&skep.BlobChunk{Size: size, MediaType: ocispec.MediaTypeImageLayer}); err != nil || r.Describe {
		return err
	}
	return s.Layers.Copy(chunkWriter{stream}, r.Digest, r.Offset)
}

// ListLayers implements skep.ImageLayersServer.
func (s *Server) ListLayers(context.Context, *skep.ListLayersRequest) (*skep.ListLayersResponse, error) {
	digests, err := s.Layers.List()
	s.mu.Lock()
	defer s.mu.Unlock()
	return &skep.ListLayersResponse{Digests: digests, Error: s.failure}, err
}

// holding is what a reachable manager has.
type holding struct {
	Manager
	*skep.ListLayersResponse
}

func (h holding) has(digest string) bool {
	_, found := slices.BinarySearch(h.Digests, digest)
	return found
}

func (h holding) hasAll(image *skep.ShippedImage) bool {
	return !slices.ContainsFunc(image.Layers, func(l *skep.ImageLayer) bool { return !h.has(l.Digest) })
}

func (s *Server) holdings(ctx context.Context) []holding {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	managers := s.Managers()
	all := make([]holding, len(managers))
	var calls sync.WaitGroup
	for i, m := range managers {
		all[i].Manager = m
		if m.Self {
			all[i].ListLayersResponse, _ = s.ListLayers(ctx, nil) // an unreadable directory holds nothing
		} else if m.Client != nil {
			calls.Go(func() { all[i].ListLayersResponse, _ = m.Client.ListLayers(ctx, &skep.ListLayersRequest{}) })
		}
	}
	calls.Wait()
	return slices.DeleteFunc(all, func(h holding) bool { return h.ListLayersResponse == nil })
}

// CheckRemoval returns a Precondition error while a reachable manager has the only copy of an image's layer.
func (s *Server) CheckRemoval(ctx context.Context, raftID uint64) error {
	needed := layersOf(collection.ShippedImages().All(s.Store.Read()))
	if len(needed) == 0 {
		return nil
	}
	all := s.holdings(ctx)
	for digest := range needed {
		holders := slices.DeleteFunc(slices.Clone(all), func(h holding) bool { return !h.has(digest) })
		if len(holders) == 1 && holders[0].RaftID == raftID {
			return model.Errorf(model.Precondition, "the manager has the only copy of a shipped image; "+
				"wait until another has copied it, which 'swarmctl image ls' shows")
		}
	}
	return nil
}

// Shortages returns the images of current specs with a layer that no reachable manager has, and why managers fail
// to copy the others, by their addresses.
func (s *Server) Shortages(ctx context.Context) (lost []string, failures map[string]string) {
	images := Current(s.Store.Read())
	if len(images) == 0 {
		return nil, nil
	}
	all := s.holdings(ctx)
	failures = map[string]string{}
	for _, image := range images {
		if isLost(image, all) {
			lost = append(lost, image.Reference)
			continue
		}
		for _, h := range all {
			if h.Error != "" && !h.hasAll(image) {
				failures[h.Addr] = h.Error
			}
		}
	}
	return lost, failures
}

// Lost returns those of the named images that have a layer which no reachable manager has.
func (s *Server) Lost(ctx context.Context, names []string) (lost []string) {
	all := s.holdings(ctx)
	for _, name := range names {
		image, exists := collection.ShippedImages().Get(s.Store.Read(), state.ShippedImageID(name))
		if exists && isLost(image, all) {
			lost = append(lost, name)
		}
	}
	return lost
}

func isLost(image *skep.ShippedImage, all []holding) bool {
	return slices.ContainsFunc(image.Layers, func(l *skep.ImageLayer) bool {
		return !slices.ContainsFunc(all, func(h holding) bool { return h.has(l.Digest) })
	})
}
