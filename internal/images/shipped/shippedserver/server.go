package shippedserver

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/images/shipped"
	"skep/internal/images/shipped/layers"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// How long an image is kept before its first use.
	keepForDeploy, keepPushed = time.Hour, 24 * time.Hour
	// These bound the records of a stack, which are in the raft log.
	maxPerStack, maxRecordBytes = 1000, 16 << 20
	// commitTimeout must stay below layers.Grace.
	commitTimeout = layers.Grace / 2
)

// Manager is a raft member.
type Manager struct {
	RaftID      uint64
	Addr        string
	Self, Voter bool
	// Client is nil for this manager, and for one that is known to be unreachable.
	Client skep.ImageLayersClient
}

// Server serves the images of one manager. All exported fields are required.
type Server struct {
	skep.UnimplementedImagesServer
	skep.UnimplementedImageLayersServer
	Store    *store.Store
	Layers   *layers.Dir
	Managers func() []Manager
	// ReadBarrier waits until Store has every write that was acknowledged before the call.
	ReadBarrier func(context.Context) error
	Log         *slog.Logger

	mu sync.Mutex
	// uploads holds what each stack has sent to this manager recently, and receiving the bytes in progress.
	uploads   map[uploadKey]upload
	receiving map[string]uint64
	// copying has a channel for each layer that is being copied here, which is closed when that ends.
	copying map[string]chan struct{}
	// failure is the error of the latest attempt to catch up.
	failure string
}

type uploadKey struct{ stack, digest string }

type upload struct {
	size uint64
	at   time.Time
}

// ListImageNodes implements skep.ImagesServer.
func (s *Server) ListImageNodes(context.Context, *skep.ListImageNodesRequest) (*skep.ListImageNodesResponse, error) {
	response := &skep.ListImageNodesResponse{}
	served := false
	for n := range s.Store.Read().Nodes.All() {
		if pair.MayServeImages(n) { // a brief fault must not change the platforms of a build
			response.NodeIds = append(response.NodeIds, n.GetId())
			served = served || pair.ServesImages(n)
			response.Problem = "node " + state.NodeName(n) + " " + pair.WhyNoImages(n)
		}
	}
	if served {
		response.Problem = ""
	}
	return response, nil
}

func ofStack(s *store.Snapshot, stack string) []*skep.ShippedImage {
	return slices.DeleteFunc(collection.ShippedImages().All(s), func(i *skep.ShippedImage) bool { return i.Stack != stack })
}

func layersOf(images []*skep.ShippedImage) map[string]uint64 {
	sizes := map[string]uint64{}
	for _, image := range images {
		for _, l := range image.Layers {
			sizes[l.Digest] = l.Size
		}
	}
	return sizes
}

// withUploads returns the sizes of some layers together with those that a stack has uploaded. s.mu must be held.
func (s *Server) withUploads(recorded map[string]uint64, stack string) map[string]uint64 {
	maps.DeleteFunc(s.uploads, func(_ uploadKey, u upload) bool { return time.Since(u.at) > layers.Grace })
	sizes := maps.Clone(recorded)
	for key, u := range s.uploads {
		if key.stack == stack {
			sizes[key.digest] = u.size
		}
	}
	return sizes
}

// find returns the sizes of the layers that the caller may use, and the digests of those that it must upload.
func (s *Server) find(ctx context.Context, stack string, variants []shipped.Variant) (sizes map[string]uint64, missing []string) {
	recorded := layersOf(ofStack(s.Store.Read(), stack))
	s.mu.Lock()
	own := s.withUploads(recorded, stack)
	s.mu.Unlock()
	sizes = map[string]uint64{}
	for _, digest := range shipped.Layers(variants) {
		if _, owned := own[digest]; owned || !rights.From(ctx).Restricted() {
			if size, held := s.Layers.Keep(digest); held {
				sizes[digest] = size
				continue
			}
		}
		missing = append(missing, digest)
	}
	return sizes, missing
}

// FindImage implements skep.ImagesServer. A name that ends in @DIGEST selects one image, which may then have
// further platforms.
func (s *Server) FindImage(ctx context.Context, r *skep.FindImageRequest) (*skep.FindImageResponse, error) {
	variants, err := shipped.ParseVariants(r.GetConfigs())
	if err != nil {
		return nil, err
	}
	response := &skep.FindImageResponse{}
	_, response.Missing = s.find(ctx, r.Stack, variants)
	name, digest, pinned := strings.Cut(r.Name, "@")
	for _, image := range ofStack(s.Store.Read(), r.Stack) {
		if !strings.HasPrefix(image.Reference, shipped.Repository(r.Stack, name)+"@"+digest) {
			continue
		}
		if held := shipped.Variants(image); includes(held, variants) && (pinned || len(held) == len(variants)) {
			response.Reference = image.Reference
		}
	}
	return response, nil
}

func includes(all, some []shipped.Variant) bool {
	return !slices.ContainsFunc(some, func(v shipped.Variant) bool {
		return !slices.ContainsFunc(all, func(o shipped.Variant) bool { return bytes.Equal(v.Config, o.Config) })
	})
}

// UploadLayer implements skep.ImagesServer.
func (s *Server) UploadLayer(stream grpc.ClientStreamingServer[skep.UploadLayerRequest, skep.UploadLayerResponse]) error {
	first, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return model.Errorf(model.Invalid, "the upload is empty: send the digest and the data of a layer")
	}
	if err != nil {
		return err
	}
	var content io.Reader = &chunkReader{rest: first.Data, next: func() ([]byte, error) {
		m, err := stream.Recv()
		return m.GetData(), err
	}}
	if first.Gzip {
		if content, err = gzip.NewReader(content); err != nil {
			return model.Errorf(model.Invalid, "the layer is not compressed with gzip: %w", err)
		}
	}
	snapshot, stack := s.Store.Read(), first.Stack
	recorded, limit := layersOf(ofStack(snapshot, stack)), quota(snapshot)
	delete(recorded, first.Digest) // a lost layer counts once
	var admitted uint64
	size, err := s.Layers.Put(first.Digest, content, func(n uint64) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.receiving == nil {
			s.receiving, s.uploads = map[string]uint64{}, map[uploadKey]upload{}
		}
		admitted += n
		s.receiving[stack] += n
		used := s.receiving[stack]
		for _, size := range s.withUploads(recorded, stack) {
			used += size
		}
		if used > limit && rights.From(stream.Context()).Restricted() {
			return model.Errorf(model.Exhausted, "the images of stack %.80s would exceed its quota of %s: see 'swarmctl image ls'; "+
				"an admin can raise it with 'swarmctl cluster update --image-quota SIZE'", stack, units.BytesSize(float64(limit)))
		}
		return nil
	})
	s.mu.Lock()
	if admitted > 0 {
		s.receiving[stack] -= admitted
		if err == nil {
			s.uploads[uploadKey{stack, first.Digest}] = upload{size, time.Now()}
		}
	}
	s.mu.Unlock()
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, gzip.ErrChecksum) {
		return model.Errorf(model.Invalid, "layer %.19s is corrupt or truncated: %w; send it again", first.Digest, err)
	}
	if err != nil {
		return err
	}
	return stream.SendAndClose(&skep.UploadLayerResponse{})
}

func quota(s *store.Snapshot) uint64 {
	for cluster := range s.Clusters.All() {
		return state.ImageQuota(cluster.GetSpec())
	}
	return state.DefaultImageQuota
}

// CommitImage implements skep.ImagesServer.
func (s *Server) CommitImage(ctx context.Context, r *skep.CommitImageRequest) (*skep.CommitImageResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	variants, err := shipped.ParseVariants(r.GetConfigs())
	if err != nil {
		return nil, err
	}
	sizes, missing := s.find(ctx, r.Stack, variants)
	if len(missing) > 0 {
		return &skep.CommitImageResponse{Missing: missing}, nil
	}
	image := shipped.Assemble(shipped.Repository(r.Stack, r.Name), variants, sizes)
	image.Stack, image.Token = r.Stack, rand.Text()
	if err := s.replicate(ctx, image.Layers); err != nil {
		return nil, err
	}
	keep := keepPushed
	if r.ForDeploy {
		keep = keepForDeploy
	}
	err = s.Store.Update(ctx, func(tx *store.Tx) error {
		stored, exists := collection.ShippedImages().Get(tx.Snapshot, state.ShippedImageID(image.Reference))
		switch {
		case exists && stored.Stack != r.Stack:
			return model.Errorf(model.Exists, "image %s belongs to another stack: choose another name", image.Reference)
		case exists:
		case len(ofStack(tx.Snapshot, r.Stack)) >= maxPerStack:
			return model.Errorf(model.Exhausted, "the stack has the maximum of %d images: wait until unused ones are collected", maxPerStack)
		case recordBytes(append(ofStack(tx.Snapshot, r.Stack), image)) > maxRecordBytes:
			return model.Errorf(model.Exhausted, "the configs and manifests of the stack's images would exceed %d MiB: "+
				"wait until unused images are collected", maxRecordBytes>>20)
		default:
			stored, image.CreatedAt = image, timestamppb.New(tx.Now())
		}
		if !rights.From(ctx).Restricted() { // it makes an admin's deploy follow the tag of that node
			stored.BuiltOn = r.BuiltOn
		}
		if until := tx.Now().Add(keep); until.After(stored.KeepUntil.AsTime()) {
			stored.KeepUntil = timestamppb.New(until)
		}
		return collection.ShippedImages().Put(tx, stored)
	})
	if err != nil {
		return nil, err
	}
	return &skep.CommitImageResponse{Reference: image.Reference}, nil
}

func recordBytes(images []*skep.ShippedImage) (n int) {
	for _, image := range images {
		for _, d := range image.Documents {
			n += len(d.Content)
		}
	}
	return n
}

// ListImages implements skep.ImagesServer.
func (s *Server) ListImages(ctx context.Context, _ *skep.ListImagesRequest) (*skep.ListImagesResponse, error) {
	snapshot, caller := s.Store.Read(), rights.From(ctx)
	sees := func(stack string) bool { return caller.Role() != skep.Rights_DEPLOY || caller.Deploys(stack) }
	holdings, users := s.holdings(ctx), usersOf(snapshot)
	response := &skep.ListImagesResponse{Managers: uint32(len(s.Managers())), QuotaBytes: quota(snapshot)}
	for _, image := range collection.ShippedImages().All(snapshot) {
		if !sees(image.Stack) {
			continue
		}
		summary := &skep.ImageSummary{
			Reference: image.Reference, Stack: image.Stack, CreatedAt: image.CreatedAt, KeepUntil: image.KeepUntil,
		}
		for _, v := range shipped.Variants(image) {
			summary.Platforms = append(summary.Platforms, shipped.PlatformName(v.Platform))
		}
		for _, l := range image.Layers {
			summary.SizeBytes += l.Size
		}
		for _, h := range holdings {
			if h.hasAll(image) {
				summary.Copies++
			}
		}
		for _, u := range users[state.ShippedImageID(image.Reference)] {
			if sees(u.stack) {
				summary.UsedBy = append(summary.UsedBy, u.name)
			}
		}
		slices.Sort(summary.UsedBy)
		summary.UsedBy = slices.Compact(summary.UsedBy)
		response.Images = append(response.Images, summary)
	}
	slices.SortFunc(response.Images, func(a, b *skep.ImageSummary) int {
		x, _, _ := strings.Cut(a.Reference, "@")
		y, _, _ := strings.Cut(b.Reference, "@")
		return cmp.Or(strings.Compare(x, y), b.CreatedAt.AsTime().Compare(a.CreatedAt.AsTime()))
	})
	return response, nil
}

// chunkReader reads the data of a stream's messages.
type chunkReader struct {
	rest []byte
	next func() ([]byte, error)
}

func (r *chunkReader) Read(p []byte) (n int, err error) {
	for len(r.rest) == 0 {
		if r.rest, err = r.next(); err != nil {
			return 0, err
		}
	}
	n = copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
