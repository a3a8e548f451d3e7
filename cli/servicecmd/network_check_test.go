package servicecmd

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/cli/output"
)

func TestNetworkCheckOutput(t *testing.T) {
	t.Parallel()
	ok := &skep.ProbedLink{FromNodeId: "2", ToNodeId: "1", Mtu: 1500}
	broken := &skep.ProbedLink{FromNodeId: "1", ToNodeId: "2", Blocked: []skep.Channel{skep.Channel_CHANNEL_DATA}}
	for name, test := range map[string]struct {
		nodes int
		links []*skep.ProbedLink
		want  string
	}{
		"matrix": {3, []*skep.ProbedLink{broken, ok}, `Broken links: 1 of 2 checked.

FROM  TO n1        TO n2        TO n3
n1    -            no UDP 7789  not checked
n2    ok           -            not checked
n3    not checked  not checked  -

Node n3 is not checked: it is down\x1b
`},
		"large swarm": {10, []*skep.ProbedLink{broken, ok}, `Broken links: 1 of 2 checked.

FROM  TO  RESULT
n1    n2  no UDP 7789

Node n3 is not checked: it is down\x1b
`},
		"no fault": {10, []*skep.ProbedLink{ok}, `Nodes not checked: 1 of 10.

Node n3 is not checked: it is down\x1b
`},
	} {
		r := &skep.CheckNetworkResponse{Links: test.links, DataPathPort: 7789, CheckedAt: timestamppb.Now()}
		for i := range test.nodes {
			r.Nodes = append(r.Nodes, &skep.ProbedNode{NodeId: fmt.Sprint(i + 1), Hostname: fmt.Sprint("n", i+1)})
		}
		r.Nodes[2].Error = "it is down\x1b"
		var out strings.Builder
		c := &output.Console{}
		c.Out = &out
		if err := PrintNetworkCheck(c, r); err != nil || out.String() != test.want {
			t.Errorf("%s: got %v and\n%s\nwant\n%s", name, err, &out, test.want)
		}
	}
}
