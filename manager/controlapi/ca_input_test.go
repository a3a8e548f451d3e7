package controlapi_test

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

func TestUpdateClusterNormalizesPEM(t *testing.T) {
	t.Parallel()
	const parameters = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"
	pasted := func(text string) []byte { return []byte("\ufeff  " + strings.ReplaceAll(text, "\n", " \r\n  ")) }
	r := newRoots(t)
	cert, key := r.cert("B"), r.keys["B"]
	c, _ := r.store.Read().Clusters.Get("c")
	spec := proto.CloneOf(c.GetSpec())
	spec.CaConfig = &api.CAConfig{
		SigningCaCert: pasted(string(cert)), SigningCaKey: pasted(parameters + string(key)),
		ExternalCas: []*api.ExternalCA{{Url: " https://localhost:1/sign\r\n", CaCert: pasted(string(cert))}},
	}
	if _, err := r.server.UpdateCluster(t.Context(), &api.UpdateClusterRequest{ClusterId: "c", ClusterVersion: c.GetMeta().GetVersion(), Spec: spec}); err != nil {
		t.Fatal(err)
	}
	c, _ = r.store.Read().Clusters.Get("c")
	if got := c.GetRootCa().GetRootRotation(); !bytes.Equal(got.GetCaCert(), cert) || !bytes.Equal(got.GetCaKey(), bytes.TrimSpace(key)) {
		t.Errorf("stored rotation: %v", got)
	}
	if got := c.GetSpec().GetCaConfig().GetExternalCas()[0]; got.GetUrl() != "https://localhost:1/sign" || !bytes.Equal(got.GetCaCert(), cert) {
		t.Errorf("stored external CA: %v", got)
	}
}
