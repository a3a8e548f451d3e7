package output

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// Age formats the time since t in its largest unit: "12 seconds ago".
func Age(now time.Time, t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	d := max(now.Sub(t.AsTime()), 0)
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		if n := int(d / unit.size); n == 1 {
			return "1 " + unit.name + " ago"
		} else if n > 1 {
			return fmt.Sprintf("%d %ss ago", n, unit.name)
		}
	}
	return "just now"
}

// TimeLeft formats the time until t: "89 days left".
func TimeLeft(now time.Time, t *timestamppb.Timestamp) string {
	switch {
	case t == nil:
		return ""
	case !t.AsTime().After(now):
		return "expired"
	}
	return strings.TrimSuffix(Age(t.AsTime(), timestamppb.New(now)), " ago") + " left"
}

// TimeInZone formats t in the time zone of a schedule.
func TimeInZone(t *timestamppb.Timestamp, j *skep.JobSchedule) string {
	if t == nil {
		return ""
	}
	zone, _ := time.LoadLocation(j.GetTimezone())
	return t.AsTime().In(cmp.Or(zone, time.UTC)).Format("2006-01-02 15:04 MST")
}
