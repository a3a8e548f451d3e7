package state

import (
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
)

// Release 0.8.0 was the first to store the results and baselines of sites, and pages to check.
func TestStoredFormatOfSiteChecks(t *testing.T) {
	t.Parallel()
	payload, err := hex.DecodeString("120473686f70ca01240a0873686f705f617069120b6170692e6578616d706c653a0b08c8011091031dbf9cba3e" +
		"a2032e0a0873686f705f776562220c73686f702e6578616d706c652801320569732075703a0b08c8011091031dbf9cba3e")
	if err != nil {
		t.Fatal(err)
	}
	stored := &api.Resource{Kind: "skep.deploy", Payload: &anypb.Any{TypeUrl: "type.googleapis.com/skep.v1.StackDeploy", Value: payload}}
	baseline := &skep.SiteBaseline{TaskStatus: 200, ProxyStatus: 401, Request: 0x3eba9cbf}
	want := &skep.StackDeploy{
		Stack: "shop",
		Sites: []*skep.AwaitedSite{{Service: "shop_api", Host: "api.example", Baseline: baseline}},
		CheckedSites: []*skep.CheckedSite{
			{Service: "shop_web", Host: "shop.example", Result: skep.CheckedSite_PASSES, Text: "is up", Baseline: baseline},
		},
	}
	if got, _ := DeployOf(stored); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}

	spec := &api.ServiceSpec{Annotations: &api.Annotations{Labels: map[string]string{"skep.site-check": "/healthz"}}}
	if got := SiteCheckPath(spec); got != "/healthz" {
		t.Errorf("the page to check is %q, want /healthz", got)
	}
}
