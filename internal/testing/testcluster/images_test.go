package testcluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/shipped"
	"skep/internal/images/shipped/layers"
	"skep/internal/testing/testcluster"
)

func TestShippedImagesSurviveCollectionAndTheLeader(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		t, ctx := c.T(), c.T().Context()
		c.Managers(3)
		leader := c.AwaitLeader()
		via, absent := c.Others(leader)[0], c.Others(leader)[1]
		images := skep.NewImagesClient(c.Machine(via).Socket())
		upload := func(content, sent string, gzip bool) error {
			stream, err := images.UploadLayer(ctx)
			if err == nil {
				_ = stream.Send(&skep.UploadLayerRequest{Digest: shipped.Digest([]byte(content)), Data: []byte(sent), Gzip: gzip})
				_, err = stream.CloseAndRecv()
			}
			return err
		}
		commit := func(content string) *skep.CommitImageResponse {
			config := fmt.Appendf(nil, `{"os":"linux","architecture":"amd64","rootfs":{"diff_ids":[%q]}}`, shipped.Digest([]byte(content)))
			r, err := images.CommitImage(ctx, &skep.CommitImageRequest{Name: "web", Configs: [][]byte{config}})
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		create := func(image string) error {
			_, err := c.Control(via).CreateService(ctx, &api.CreateServiceRequest{Spec: &api.ServiceSpec{
				Annotations: &api.Annotations{Name: "web"}, Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{}},
				Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}},
			}})
			return err
		}

		for _, sent := range []string{"lAyer", "lay", "layer and more", ""} {
			if err := upload("layer", sent, false); err == nil || !strings.Contains(err.Error(), "corrupt or truncated") {
				t.Errorf("upload of %q: %v", sent, err)
			}
		}
		if upload("layer", "layer", true) == nil || len(commit("layer").Missing) != 1 {
			t.Error("a refused upload was kept")
		}
		if err := create(shipped.Repository("", "web") + "@" + shipped.Digest(nil)); err == nil {
			t.Error("a service names an image that the swarm lacks")
		}

		// One manager misses the upload, and a collection runs before the commit.
		c.Kill(absent)
		if err := upload("layer", "layer", false); err != nil {
			t.Fatal(err)
		}
		c.Wait(11 * time.Minute)
		if err := create(commit("layer").Reference); err != nil {
			t.Fatal(err)
		}
		if len(c.Machine(via).Files(layers.DirName)) != 1 {
			t.Error("the commit returned before a majority had the layer")
		}
		c.Crash(leader, true)
		c.Restart(absent)
		c.Await("two copies", time.Minute, func() error {
			r, err := images.ListImages(ctx, &skep.ListImagesRequest{})
			if len(r.GetImages()) != 1 || r.Images[0].Copies != 2 || fmt.Sprint(r.Images[0].UsedBy) != "[web]" {
				return fmt.Errorf("%v: %w", r, err)
			}
			return nil
		})
		c.Restart(leader)
	})
}
