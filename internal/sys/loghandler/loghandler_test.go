package loghandler

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// textHandler writes records to out, with the time as the age of the handler.
func textHandler(out *strings.Builder) slog.Handler {
	began := time.Now()
	return slog.NewTextHandler(out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		switch a.Key {
		case slog.TimeKey:
			return slog.Duration("at", a.Value.Time().Sub(began))
		case slog.LevelKey:
			return slog.Attr{}
		}
		return a
	}})
}

func wantLog(t *testing.T, out *strings.Builder, want ...string) {
	t.Helper()
	if want := strings.Join(want, "\n") + "\n"; out.String() != want {
		t.Errorf("got:\n%swant:\n%s", out, want)
	}
}

func TestRepeatedWarningBacksOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := slog.New(Throttle(textHandler(&out)))
		for i := range 100 {
			log.Warn("failed", "attempt", i, "error", fmt.Errorf("port %d", 4000+i))
			<-time.After(2 * time.Second)
		}
		<-time.After(time.Minute)
		log.Warn("failed", "attempt", 0, "error", errors.New("port 1"))
		wantLog(t, &out,
			`at=0s msg=failed attempt=0 error="port 4000"`,
			`at=1m0s msg=failed attempt=30 error="port 4030" suppressed=29`,
			`at=3m0s msg=failed attempt=90 error="port 4090" suppressed=59`,
			`at=4m20s msg=failed attempt=0 error="port 1" suppressed=9`)
	})
}

func TestNewInformationIsNotThrottled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := slog.New(NameNodes(Throttle(textHandler(&out)), func(id string) string { return map[string]string{"n1": "alpha"}[id] }))
		for range 2 {
			log.Warn("lost", "node.id", "n1")
			log.Warn("lost", "node.id", "n2")
			log.With("task.id", "t1").Error("failed", "error", errors.New("refused"))
			log.With("task.id", "t2").Error("failed", "error", errors.New("refused"))
			log.With("task.id", "t2").Error("failed", "error", errors.New("denied"))
			log.Info("connected", "node.id", "n1")
		}
		wantLog(t, &out,
			"at=0s msg=lost node=alpha node.id=n1",
			"at=0s msg=lost node.id=n2",
			"at=0s msg=failed task.id=t1 error=refused",
			"at=0s msg=failed task.id=t2 error=refused",
			"at=0s msg=failed task.id=t2 error=denied",
			"at=0s msg=connected node=alpha node.id=n1",
			"at=0s msg=lost node=alpha node.id=n1",
			"at=0s msg=connected node=alpha node.id=n1")
	})
}

func TestTrackedWarningsAreBounded(t *testing.T) {
	t.Parallel()
	s, now := warnings{byKey: map[string]*warning{}}, time.Unix(0, 0)
	for i := range 2 * maxWarnings {
		if pass, _ := s.admit(fmt.Sprint(i), "", now); !pass {
			t.Fatalf("the first occurrence of warning %d was dropped", i)
		}
	}
	if len(s.byKey) != maxWarnings {
		t.Errorf("%d warnings are tracked, want %d", len(s.byKey), maxWarnings)
	}
	if s.admit("later", "", now.Add(2*minInterval)); len(s.byKey) != 1 {
		t.Errorf("%d warnings are tracked after the others ended, want 1", len(s.byKey))
	}
}
