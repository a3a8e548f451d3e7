package output

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestAge(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_000_000, 0)
	for _, c := range []struct {
		ago  time.Duration
		want string
	}{
		{-time.Minute, "just now"}, {0, "just now"}, {time.Second, "1 second ago"}, {59 * time.Second, "59 seconds ago"},
		{time.Minute, "1 minute ago"}, {90 * time.Minute, "1 hour ago"}, {49 * time.Hour, "2 days ago"},
	} {
		if got := Age(now, timestamppb.New(now.Add(-c.ago))); got != c.want {
			t.Errorf("%s: got %q, want %q", c.ago, got, c.want)
		}
	}
	if got := Age(now, nil); got != "" {
		t.Errorf("missing timestamp: got %q", got)
	}
}

func TestTimeLeft(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for left, want := range map[time.Duration]string{-1: "expired", 0: "expired", time.Minute: "1 minute left", 49 * time.Hour: "2 days left"} {
		if got := TimeLeft(now, timestamppb.New(now.Add(left))); got != want {
			t.Errorf("%s: got %q, want %q", left, got, want)
		}
	}
}
