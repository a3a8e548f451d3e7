package localengine

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"path"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/api/skep"
	"skep/internal/testing/fakeengine"
)

func TestRoutineReportAsksTheEngineOnlyAfterAnEvent(t *testing.T) {
	t.Parallel()
	var listed atomic.Int64
	stream := make(chan events.Message)
	fake := fakeengine.Start(t, "1.44", "1.52", func(w http.ResponseWriter, r *http.Request) {
		switch endpoint := path.Base(r.URL.Path); {
		case endpoint == "events":
			for {
				_ = http.NewResponseController(w).Flush()
				select {
				case event := <-stream:
					_ = json.NewEncoder(w).Encode(event)
				case <-r.Context().Done():
					return
				}
			}
		case endpoint == "info":
			fmt.Fprint(w, "{}")
		case endpoint == "volumes":
			listed.Add(1)
			fmt.Fprint(w, "{}")
		case strings.HasSuffix(r.URL.Path, "/containers/json") && r.URL.RawQuery == "":
			fmt.Fprintf(w, `[{"Id":"c","Names":["/web.1.t"],"Labels":{%q:"t"},"State":"running"}]`, taskIDLabel)
		default:
			fmt.Fprint(w, "[]")
		}
	})
	engine, err := New(fake.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	d := &Disk{
		Engine: engine, Log: slog.New(slog.DiscardHandler), PausedByBackup: func() []string { return nil },
		EditComposeNames: func(func(ComposeNames) bool) error { return nil },
		EditPredecessors: func(func(*[]ComposePredecessor) bool) error { return nil },
		EditImageUses:    func(func(*ImageUses) bool) error { return nil },
		EditSmallVolumes: func(func(*[]ComposeFolder) bool) error { return nil },
		EditImages:       func(func(TaskImages) bool) error { return nil }, EditFolders: func(func(*[]ComposeFolder) bool) error { return nil },
	}
	take := func(routine bool) (_ *skep.VolumeReport, asked bool) {
		before := listed.Load()
		report, err := d.TakeInventory(t.Context(), &skep.NodeTakeInventory{Routine: routine})
		if err != nil {
			t.Fatal(err)
		}
		return report, listed.Load() > before
	}
	take(true)
	if _, asked := take(true); !asked {
		t.Error("a listing was reused without following the events")
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { d.Run(ctx) })
	for d.listings.current() == nil {
		take(true)
	}
	if _, asked := take(true); asked {
		t.Error("an idle engine was asked again")
	}
	if _, asked := take(false); !asked {
		t.Error("a request that is not routine got an old listing")
	}
	actor := events.Actor{ID: "c", Attributes: map[string]string{taskIDLabel: "t", "name": "web.1.t"}}
	stream <- events.Message{Type: events.ContainerEventType, Action: events.ActionOOM, Actor: actor, TimeNano: time.Now().UnixNano()}
	for !engine.kills.recent("c") {
		runtime.Gosched()
	}
	if report, asked := take(true); !asked || len(report.Containers) != 1 || !report.Containers[0].OomKilled {
		t.Errorf("after a kill: got %v, asked the engine: %t", report, asked)
	}
}
