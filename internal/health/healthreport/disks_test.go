package healthreport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/notify"
	"skep/internal/machine/diskspace"
	"skep/internal/state/pair"
	"skep/internal/testing/memnet"
	"skep/store"
)

func TestLowDiskWarnsPerNodeAndUnrotatedLogsAreNotedOnce(t *testing.T) {
	t.Parallel()
	h := newCheck(Facts{})
	h.EngineDisks = []*skep.EngineDisk{
		{NodeId: "1", Hostname: "a", Path: "/data", UsedPercent: 91, AvailableBytes: 3 << 30, Low: true, UnrotatedLogs: true},
		{NodeId: "2", Hostname: "b", UsedPercent: 89, UnrotatedLogs: true},
	}
	h.checkEngineDisks()
	problems := h.response.Problems
	if len(problems) != 2 {
		t.Fatalf("got %v, want two problems", problems)
	}
	if p := problems[0]; p.Severity != skep.Problem_WARNING || !strings.Contains(p.Why, "/data is 91% full, 3GiB free") {
		t.Errorf("got %v, want a warning with the figures", p)
	}
	if p := problems[0]; p.Id != "disk-low/1" || p.NodeId != "1" {
		t.Errorf("got %v, want an ID without the figures", p)
	}
	if p := problems[1]; p.Severity != skep.Problem_NOTE || !strings.HasSuffix(p.What, "on a and b") {
		t.Errorf("got %v, want a note that names both nodes", p)
	}
}

func TestImageDiskCountsAsItsNodesDisk(t *testing.T) {
	t.Parallel()
	for want, images := range map[string]*skep.EngineDisk{
		"WARNING /images is 95% full": {Path: "/images", UsedPercent: 95, Low: true},
		"NOTE no containerd":          {Error: "no containerd"},
	} {
		h := newCheck(Facts{})
		h.EngineDisks = []*skep.EngineDisk{{NodeId: "1", Path: "/data", ImageDisks: []*skep.EngineDisk{images}}}
		h.checkEngineDisks()
		p := h.response.Problems
		if len(p) != 1 || p[0].Id != "disk-low/1" || !strings.HasPrefix(p[0].Severity.String()+" "+p[0].Why, want) {
			t.Errorf("got %v, want %s", p, want)
		}
	}
}

// leadWithDisk runs a new leader for five minutes. Its paired node reports disk, or fails to if that is nil.
func leadWithDisk(t *testing.T, cfg notify.Config, disk *skep.EngineDisk) {
	t.Helper()
	disks := &diskspace.Server{Store: cfg.Store}
	disks.Ask = func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error) {
		if disk == nil {
			return nil, errors.New("its swarmd is down")
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Disk{Disk: disk}}, nil
	}
	cfg.Health = func(ctx context.Context) *skep.ClusterHealthResponse {
		all, _ := disks.ListDisks(ctx, &skep.ListDisksRequest{})
		h := newCheck(Facts{})
		h.EngineDisks = all.GetDisks()
		h.checkEngineDisks()
		return h.response
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if err := notify.New(cfg).Run(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestLowDiskIsNotifiedOnceAcrossLeaderChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, messages := memnet.New(1), make(chan string, 10)
		listener, err := network.AddHost("web", "10.0.0.2").Listen("tcp", "10.0.0.2:80")
		if err != nil {
			t.Fatal(err)
		}
		web := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			title, _, _ := strings.Cut(string(body), "\n")
			messages <- title
		})}
		var serving sync.WaitGroup
		defer serving.Wait()
		defer web.Close()
		serving.Go(func() { _ = web.Serve(listener) })

		cfg := notify.Config{
			Store: store.NewLocal(store.Config{Now: time.Now}), Now: time.Now,
			Dial: network.AddHost("leader", "10.0.0.1").DialContext, Log: slog.New(slog.DiscardHandler),
		}
		receiver := &skep.AddReceiverRequest{Name: "ops", Url: "http://10.0.0.2/", Format: skep.Receiver_NTFY}
		if _, err := notify.New(cfg).AddReceiver(t.Context(), receiver); err != nil {
			t.Fatal(err)
		}
		err = cfg.Store.Update(t.Context(), func(tx *store.Tx) error {
			return errors.Join(tx.Create(pair.WithRecord(&api.Node{Id: "a"}, pair.Record{Swarmd: "d"})),
				tx.Create(pair.WithRecord(&api.Node{Id: "d"}, pair.Record{Engine: "a"})))
		})
		if err != nil {
			t.Fatal(err)
		}

		low := &skep.EngineDisk{UsedPercent: 95, Low: true}
		for i, step := range []struct {
			disk *skep.EngineDisk
			want string
		}{
			{nil, ""},
			{low, "Warning: node a is low on disk space"},
			{nil, ""},
			{low, ""},
			{&skep.EngineDisk{UsedPercent: 50}, "Resolved: node a is low on disk space"},
		} {
			leadWithDisk(t, cfg, step.disk)
			var got string
			for len(messages) > 0 {
				got += <-messages
			}
			if got != step.want {
				t.Fatalf("leader %d sent %q, want %q", i, got, step.want)
			}
		}
	})
}
