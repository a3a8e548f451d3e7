//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"

	"skep/api"
)

// startFromSnapshot starts a stopped manager after its peers have discarded the entries it missed,
// and checks that one of them sends it a snapshot.
func (c *cluster) startFromSnapshot(n *node, bin string) {
	peers := slices.DeleteFunc(slices.Clone(c.managers), func(m *node) bool { return m == n })
	// The first snapshot may have begun too early, and the log is truncated only after the second.
	for range 3 {
		c.awaitSnapshot(peers)
	}
	before := c.snapshotBytesSent(peers)
	c.start(n, bin)
	c.eventually(func(context.Context) error {
		if slices.Equal(c.snapshotBytesSent(peers), before) {
			return fmt.Errorf("no snapshot was sent to %s", n.name)
		}
		return nil
	})
}

// awaitSnapshot pads the log until each manager has written a new snapshot. Raft does not write one
// while the log is small relative to the state.
func (c *cluster) awaitSnapshot(managers []*node) {
	newest := func(m *node) string {
		return slices.Max(append(must(filepath.Glob(filepath.Join(c.dir, m.name, "raft", "snapshots", "*.snap")))(c.t), ""))
	}
	before := map[*node]string{}
	for _, m := range managers {
		before[m] = newest(m)
	}
	padding := &api.ConfigSpec{Annotations: &api.Annotations{Name: "padding"}, Data: make([]byte, 500_000)}
	for _, m := range managers {
		c.eventually(func(ctx context.Context) error {
			if newest(m) != before[m] {
				return nil
			}
			config := must(m.Control.CreateConfig(ctx, &api.CreateConfigRequest{Spec: padding}))(c.t).Config
			must(m.Control.RemoveConfig(ctx, &api.RemoveConfigRequest{ConfigId: config.Id}))(c.t)
			return fmt.Errorf("%s wrote no snapshot", m.name)
		})
	}
}

// snapshotBytesSent returns each manager's sample of the metric.
func (c *cluster) snapshotBytesSent(managers []*node) (samples []string) {
	sample := regexp.MustCompile(`(?m)^skep_raft_snapshot_sent_bytes_total .*`)
	for _, m := range managers {
		resp, err := new(http.Client).Get("http://" + m.metrics + "/metrics")
		if err != nil {
			c.t.Fatal(err)
		}
		samples = append(samples, string(sample.Find(must(io.ReadAll(resp.Body))(c.t))))
		resp.Body.Close()
	}
	return samples
}
