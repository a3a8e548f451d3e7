package localdisk

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/moby/moby/api/types/system"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"skep/internal/machine/localengine"
)

const (
	containerdTimeout = time.Second
	pluginsMethod     = "/containerd.services.introspection.v1.Introspection/Plugins"
	contentPlugin     = "io.containerd.content.v1"
	snapshotterPlugin = "io.containerd.snapshotter.v1"
)

// The numbers of the fields that imageDirs reads. One call does not justify importing containerd's API.
const (
	responsePlugins                     = 1
	pluginType, pluginID, pluginExports = 1, 2, 5
	mapKey, mapValue                    = 1, 2
)

// imageDirs returns the directories in which an engine's containerd keeps downloaded and unpacked
// layers. Only containerd knows them: they follow from its flags, its configuration and its defaults.
func imageDirs(ctx context.Context, info system.Info) ([]string, error) {
	if info.Containerd == nil || info.Containerd.Address == "" {
		return nil, errors.New("the Docker Engine does not name its containerd: upgrade it to 27 or later")
	}
	conn, err := grpc.NewClient("unix:"+info.Containerd.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, containerdTimeout)
	defer cancel()
	response := &emptypb.Empty{}
	if err := conn.Invoke(ctx, pluginsMethod, &emptypb.Empty{}, response); err != nil {
		return nil, fmt.Errorf("ask containerd at %s: %s", info.Containerd.Address, localengine.DescribeError(err))
	}
	var dirs []string
	for _, plugin := range wireMessage(response.ProtoReflect().GetUnknown()).all(responsePlugins) {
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

// wireMessage is an encoded protobuf message.
type wireMessage []byte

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
