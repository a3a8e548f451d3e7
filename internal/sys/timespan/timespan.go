package timespan

import (
	"errors"
	"math"
	"strings"
	"time"
)

var errInvalid = errors.New("must be a duration such as 90s, 5m, 12h or 30d")

// Parse is like time.ParseDuration, but text may start with a number of days of 24 hours, as in 1d12h.
func Parse(text string) (time.Duration, error) {
	days, rest, hasDays := strings.Cut(text, "d")
	if !hasDays {
		d, err := time.ParseDuration(text)
		if err != nil {
			return 0, errInvalid
		}
		return d, nil
	}
	days, negative := strings.CutPrefix(days, "-")
	hours, err := time.ParseDuration(days + "h")
	if err != nil || strings.Trim(days, "0123456789.") != "" || strings.ContainsAny(rest, "+-") {
		return 0, errInvalid
	}
	d, err := time.ParseDuration("0s" + rest)
	if err != nil || rest != "" && (rest[0] < '0' || rest[0] > '9') || hours > (math.MaxInt64-d)/24 {
		return 0, errInvalid
	}
	if d += 24 * hours; negative {
		return -d, nil
	}
	return d, nil
}
