package output

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestTimeLeft(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for left, want := range map[time.Duration]string{-1: "expired", 0: "expired", time.Minute: "1 minute left", 49 * time.Hour: "2 days left"} {
		if got := TimeLeft(now, timestamppb.New(now.Add(left))); got != want {
			t.Errorf("%s: got %q, want %q", left, got, want)
		}
	}
}
