package localengine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/moby/moby/api/types/system"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	containerdTimeout = time.Second
	pluginsMethod     = "/containerd.services.introspection.v1.Introspection/Plugins"
	mountsMethod      = "/containerd.services.snapshots.v1.Snapshots/Mounts"
	contentPlugin     = "io.containerd.content.v1"
	snapshotterPlugin = "io.containerd.snapshotter.v1"
)

// The numbers of the fields that this file uses. Two calls do not justify importing containerd's API.
const (
	responsePlugins                     = 1
	pluginType, pluginID, pluginExports = 1, 2, 5
	requestSnapshotter, requestKey      = 1, 2
	responseMounts                      = 1
	mountOptions                        = 4
	mapKey, mapValue                    = 1, 2
)

// ImageDirs returns the directories in which an engine's containerd keeps downloaded and unpacked
// layers. Only containerd knows them: they follow from its flags, its configuration and its defaults.
func ImageDirs(ctx context.Context, info system.Info) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, containerdTimeout)
	defer cancel()
	response, err := askContainerd(ctx, info, pluginsMethod, nil)
	if err != nil {
		return nil, err
	}
	var dirs []string
	for _, plugin := range response.all(responsePlugins) {
		kind, id := plugin.text(pluginType), plugin.text(pluginID)
		holdsImages := kind == contentPlugin || kind == snapshotterPlugin && id == info.Driver
		for _, export := range plugin.all(pluginExports) {
			if holdsImages && export.text(mapKey) == "root" {
				dirs = append(dirs, export.text(mapValue))
			}
		}
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("containerd at %s names no directory", info.Containerd.Address)
	}
	return dirs, nil
}

// SnapshotUpperDir returns the upper directory of a container in the containerd image store, or "" if it has none.
func SnapshotUpperDir(ctx context.Context, info system.Info, containerID string) (string, error) {
	if info.Containerd == nil {
		return "", nil
	}
	ctx = metadata.AppendToOutgoingContext(ctx, "containerd-namespace", info.Containerd.Namespaces.Containers)
	request := wireMessage{}.with(requestSnapshotter, info.Driver).with(requestKey, containerID)
	response, err := askContainerd(ctx, info, mountsMethod, request)
	if err != nil {
		return "", err
	}
	for _, mount := range response.all(responseMounts) {
		for _, option := range mount.all(mountOptions) {
			if dir, found := strings.CutPrefix(string(option), "upperdir="); found {
				return dir, nil
			}
		}
	}
	return "", nil
}

func askContainerd(ctx context.Context, info system.Info, method string, encoded wireMessage) (wireMessage, error) {
	if info.Containerd == nil || info.Containerd.Address == "" {
		return nil, errors.New("the Docker Engine does not name its containerd: upgrade it to 27 or later")
	}
	conn, err := grpc.NewClient("unix:"+info.Containerd.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	request, response := &emptypb.Empty{}, &emptypb.Empty{}
	request.ProtoReflect().SetUnknown(protoreflect.RawFields(encoded))
	if err := conn.Invoke(ctx, method, request, response); err != nil {
		return nil, fmt.Errorf("ask containerd at %s: %s", info.Containerd.Address, DescribeError(err))
	}
	return wireMessage(response.ProtoReflect().GetUnknown()), nil
}

// wireMessage is an encoded protobuf message.
type wireMessage []byte

// with appends a string field.
func (m wireMessage) with(field protowire.Number, value string) wireMessage {
	return protowire.AppendString(protowire.AppendTag(m, field, protowire.BytesType), value)
}

// all returns the values of a field that holds strings or messages.
func (m wireMessage) all(field protowire.Number) (values []wireMessage) {
	for {
		number, kind, size := protowire.ConsumeField(m)
		if size < 0 { // also at the end
			return values
		}
		if number == field && kind == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(m)
			value, _ := protowire.ConsumeBytes(m[tagSize:])
			values = append(values, value)
		}
		m = m[size:]
	}
}

func (m wireMessage) text(field protowire.Number) string {
	if values := m.all(field); len(values) > 0 {
		return string(values[0])
	}
	return ""
}
