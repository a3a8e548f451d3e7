package shippedclient

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"runtime"
	"time"
)

// contactTimeout ends the push of an engine whose connections to the registry hang.
const contactTimeout = 5 * time.Second

// archiveOverhead is how much larger than its files an image may be when it is pushed.
const archiveOverhead = 64 << 20

// receive has the engine push the image to a registry in this process, and returns the needed layers that arrived,
// as files in w. Unlike 'docker save', a push reads only the layers that it sends. It reports no error, because an
// engine on another machine cannot reach the registry, and the caller then saves the image.
func (i *Image) receive(ctx context.Context, w *workspace, needed []string) map[string]layerFile {
	// Removing the only tag of an image would delete the image.
	canPush := runtime.GOOS == "linux" && i.tagged && i.openOnNode == nil
	if !canPush || len(needed) == 0 {
		return nil
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil
	}
	defer listener.Close()

	name := listener.Addr().String() + "/" + repository
	if w.noteTag(name) != nil {
		return nil
	}
	if _, err := Docker(ctx, "image", "tag", i.ID, name); err != nil {
		return nil
	}

	pushing, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(contactTimeout, cancel)
	defer silence.Stop()
	r := newRegistry(w.dir, i.layers, needed, 2*i.size+archiveOverhead) // for two pushes
	server := &http.Server{
		Handler: r.handler(), ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0),
		ConnState: func(net.Conn, http.ConnState) { silence.Stop() },
	}
	go func() { _ = server.Serve(listener) }()
	defer func() { _ = server.Close() }()

	if _, err := Docker(pushing, "image", "push", name); err == nil && r.wantsMore() {
		_, _ = Docker(pushing, "image", "push", name)
	}
	return r.layers()
}
