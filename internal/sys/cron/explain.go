package cron

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	robfig "github.com/robfig/cron/v3"
)

// field describes one of the five fields of an expression.
type field struct {
	name        string
	first, last int
	names       string
}

func allFields() []field {
	return []field{
		{"minute", 0, 59, ""}, {"hour", 0, 23, ""}, {"day", 1, 31, ""},
		{"month", 1, 12, " or jan to dec"}, {"weekday", 0, 7, " or mon to sun"},
	}
}

// refusal says why the parser rejects an expression. written holds its fields as the user wrote them.
func refusal(written, fields []string) error {
	all := allFields()
	if len(written) > 0 && strings.HasPrefix(written[0], "@") {
		return fmt.Errorf("%.40s is not supported", written[0])
	}
	for i := 0; i < len(all) && len(fields) == len(all); i++ {
		alone := slices.Repeat([]string{"*"}, len(all))
		alone[i] = fields[i]
		if _, err := robfig.ParseStandard(strings.Join(alone, " ")); err != nil {
			return fmt.Errorf("the %s %.40q must be * or values from %d to %d%s, with ranges in ascending order "+
				"and steps of at least 1", all[i].name, written[i], all[i].first, all[i].last, all[i].names)
		}
	}
	return fmt.Errorf("it must have 5 fields, not %d", len(written))
}

// Doubt says why the schedule is probably not what its author meant, and when it runs after now. It is "" if
// there is no reason to think so.
func (s *Schedule) Doubt(now time.Time) string {
	reason := s.longStep()
	if reason == "" {
		reason = s.differenceFromVixie()
	}
	if reason == "" {
		return ""
	}
	var times []string
	for next := s.Next(now); !next.IsZero() && len(times) < 3; next = s.Next(next) {
		times = append(times, next.In(s.zone).Format("Mon 2006-01-02 15:04"))
	}
	return fmt.Sprintf("%s; it runs next on %s (%s)", reason, strings.Join(times, ", "), s.zone)
}

func (s *Schedule) longStep() string {
	for i, text := range s.fields {
		f := allFields()[i]
		for item := range strings.SplitSeq(text, ",") {
			_, stepText, _ := strings.Cut(item, "/")
			if step, _ := strconv.Atoi(stepText); step > f.last-f.first+1 {
				return fmt.Sprintf("the step in %s is larger than the range of the %s, so only the first value matches",
					item, f.name)
			}
		}
	}
	return ""
}

// differenceFromVixie compares how the day and the weekday are combined. Vixie cron requires both if either
// starts with *, and the parser if either has an item that is only *.
func (s *Schedule) differenceFromVixie() string {
	const onlyStar, everyDay, everyWeekday = 1 << 63, 1<<32 - 2, 1<<7 - 1
	if len(s.fields) <= weekdayField || s.wall.Dom&everyDay == everyDay && s.wall.Dow&everyWeekday == everyWeekday {
		return ""
	}
	open := func(text string) bool { return text[0] == '*' || text[0] == '?' }
	switch ours, vixie := (s.wall.Dom|s.wall.Dow)&onlyStar != 0, open(s.fields[dayField]) || open(s.fields[weekdayField]); {
	case ours == vixie:
		return ""
	case vixie:
		return "it runs when either the day or the weekday matches, whereas Vixie cron requires both"
	}
	return "it runs when both the day and the weekday match, whereas Vixie cron requires only one"
}
