package shippedclient

import (
	"context"
	"encoding/json"
	"io"

	"google.golang.org/grpc"

	"skep/api/skep"
)

// OnNode returns the image that a tag names on a node. Shipping it needs no Docker on this machine.
func OnNode(ctx context.Context, client skep.NodeImagesClient, tag *skep.NodeTag) (*Image, error) {
	open := func(ctx context.Context, describe bool) (io.Reader, error) {
		stream, err := client.ReadNodeImage(ctx, &skep.ReadNodeImageRequest{NodeId: tag.NodeId, ImageId: tag.ImageId, Describe: describe})
		return &chunkReader{stream: stream}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answer, err := open(ctx, true)
	if err != nil {
		return nil, err
	}
	var described description
	if err := json.NewDecoder(answer).Decode(&described); err != nil {
		return nil, err
	}
	image, err := imageFrom(described, tag.Tag)
	if err != nil {
		return nil, err
	}
	image.openOnNode = func(ctx context.Context) (io.Reader, error) { return open(ctx, false) }
	return image, nil
}

// chunkReader reads the data of a stream's messages.
type chunkReader struct {
	stream grpc.ServerStreamingClient[skep.BlobChunk]
	rest   []byte
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		chunk, err := r.stream.Recv()
		if err != nil {
			return 0, err
		}
		r.rest = chunk.GetData()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
