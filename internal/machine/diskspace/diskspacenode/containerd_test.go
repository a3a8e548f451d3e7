package diskspacenode

import (
	"math"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/system"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"skep/internal/engine/localengine"
)

// These are the names and field numbers of containerd's introspection API.
const (
	testContent, testSnapshotter = "io.containerd.content.v1", "io.containerd.snapshotter.v1"

	testResponsePlugins                             = 1
	testPluginType, testPluginID, testPluginExports = 1, 2, 5
	testMapKey, testMapValue                        = 1, 2
)

func field(number protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), strings.Join(parts, "")))
}

func plugin(kind, id, root string) string {
	return field(testResponsePlugins, field(testPluginType, kind), field(testPluginID, id),
		field(testPluginExports, field(testMapKey, "other"), field(testMapValue, "/other")),
		field(testPluginExports, field(testMapKey, "root"), field(testMapValue, root)))
}

// fakeContainerd answers every call with plugins, and returns the description of an engine that uses it.
func fakeContainerd(t *testing.T, plugins ...string) (_ system.Info, stop func()) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		response := &emptypb.Empty{}
		response.ProtoReflect().SetUnknown([]byte(strings.Join(plugins, "")))
		return stream.SendMsg(response)
	}))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return system.Info{Driver: "overlayfs", Containerd: &system.ContainerdInfo{Address: socket}}, server.Stop
}

func TestImageDirsAreThoseOfTheEnginesPlugins(t *testing.T) {
	t.Parallel()
	info, _ := fakeContainerd(t, plugin(testContent, "content", "/blobs"), plugin(testSnapshotter, "native", "/unused"),
		plugin(testSnapshotter, "overlayfs", "/layers"), plugin("io.containerd.metadata.v1", "bolt", "/db"))
	if got, err := localengine.ImageDirs(t.Context(), info); err != nil || !slices.Equal(got, []string{"/blobs", "/layers"}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestImageDiskIsListedOnceAndOutlivesContainerd(t *testing.T) {
	t.Parallel()
	const otherDevice = math.MaxUint64
	dir := t.TempDir()
	info, stop := fakeContainerd(t, plugin(testContent, "content", dir), plugin(testSnapshotter, "overlayfs", dir+"/."))
	var d Disk
	_, device, err := d.measureDir(dir)
	if got := d.measureImageDisks(t.Context(), info, device); err != nil || len(got) > 0 {
		t.Errorf("on the disk of the data directory: got %v, %v", got, err)
	}
	stop()
	if got := d.measureImageDisks(t.Context(), info, otherDevice); len(got) != 1 || got[0].Path != dir {
		t.Errorf("on another disk: got %v, want only %s", got, dir)
	}
	for _, info := range []system.Info{info, {}} {
		if got := new(Disk).measureImageDisks(t.Context(), info, otherDevice); len(got) != 1 || got[0].Error == "" {
			t.Errorf("without an answer from containerd: got %v, want an error", got)
		}
	}
}
