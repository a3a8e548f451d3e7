package cron

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // a manager's host may have no zone files

	robfig "github.com/robfig/cron/v3"
)

const (
	maxExpression = 400
	everyHour     = 1<<24 - 1
	dayField      = 2
	weekdayField  = 4
)

// Schedule is a parsed expression in a time zone.
type Schedule struct {
	// wall matches readings of the zone's clock, which are represented as times in UTC.
	wall *robfig.SpecSchedule
	zone *time.Location
	// fields are as the user wrote them.
	fields []string
}

// Zone returns the time zone of an IANA name. "" is UTC.
func Zone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(cmp.Or(name, "UTC"))
	dependsOnHost := name == "Local" || name == "localtime"
	if err != nil || dependsOnHost {
		return nil, errors.New("must be a time zone such as Europe/Berlin or UTC")
	}
	return zone, nil
}

// Parse accepts five fields, or a name such as @daily.
func Parse(expression string, zone *time.Location) (*Schedule, error) {
	switch {
	case len(expression) > maxExpression:
		return nil, fmt.Errorf("the limit is %d bytes", maxExpression)
	case strings.Contains(expression, "="):
		return nil, errors.New("a time zone cannot be part of the expression")
	}
	written := strings.Fields(expression)
	fields := slices.Clone(written)
	if len(fields) > weekdayField {
		weekdays := strings.Split(fields[weekdayField], ",")
		for i, item := range weekdays {
			weekdays[i] = sundayAsZero(item)
		}
		fields[weekdayField] = strings.Join(weekdays, ",")
	}
	parsed, err := robfig.ParseStandard(strings.Join(fields, " "))
	if err != nil {
		return nil, refusal(written, fields)
	}
	wall, ok := parsed.(*robfig.SpecSchedule)
	if !ok {
		return nil, errors.New("@every is not supported")
	}
	wall.Location = time.UTC
	if wall.Minute == 0 || wall.Hour == 0 || wall.Next(time.Unix(0, 0)).IsZero() {
		return nil, errors.New("no such time exists")
	}
	return &Schedule{wall: wall, zone: zone, fields: written}, nil
}

// sundayAsZero rewrites the weekday 7, or a range that ends on a Sunday, as a list. In crontabs, Sunday both
// starts and ends the week, but for the parser it only starts it.
func sundayAsZero(item string) string {
	if item == "7" {
		return "0"
	}
	span, stepText, hasStep := strings.Cut(item, "/")
	if !hasStep {
		stepText = "1"
	}
	firstText, last, _ := strings.Cut(strings.ToLower(span), "-")
	first, firstErr := strconv.ParseUint(firstText, 10, 8)
	if i := slices.Index([]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}, firstText); i >= 0 {
		first, firstErr = uint64(i), nil
	}
	step, stepErr := strconv.ParseUint(stepText, 10, 8)
	endsWeek := last == "7" || last == "sun" && first > 0
	if !endsWeek || firstErr != nil || stepErr != nil || first > 7 || step == 0 {
		return item
	}
	var days []string
	for day := first; day <= 7; day += step {
		days = append(days, strconv.FormatUint(day%7, 10))
	}
	return strings.Join(days, ",")
}

// Daily returns the schedule that has the times of day of s on every day.
func (s *Schedule) Daily() *Schedule {
	wall := *s.wall
	wall.Dom, wall.Month, wall.Dow = math.MaxUint64, math.MaxUint64, math.MaxUint64
	return &Schedule{wall: &wall, zone: s.zone}
}

// Next returns the first scheduled time after t, or the zero time if there is none in five years.
func (s *Schedule) Next(t time.Time) time.Time {
	t = t.UTC()
	fixedHours := s.wall.Hour&everyHour != everyHour
	// Each pass searches one period in which the offset is constant.
	for inPeriod := t; ; {
		offset := s.offset(inPeriod)
		start, end := inPeriod.In(s.zone).ZoneBounds()
		if !end.IsZero() && !end.After(inPeriod) { // ZoneBounds ends a leap year a day early
			end = end.Add(24 * time.Hour)
		}
		from := t.Add(offset)
		if before := start.UTC().Add(-time.Second); fixedHours && !start.IsZero() {
			if shown := before.Add(s.offset(before)); shown.After(from) {
				from = shown // the clock was set back, and has shown these times before
			}
		}
		wall := s.wall.Next(from)
		switch next := wall.Add(-offset); {
		case wall.IsZero():
			return time.Time{}
		case end.IsZero() || next.Before(end):
			return next
		case fixedHours && wall.Before(end.Add(s.offset(end))):
			return end.UTC() // the clock skips this time
		}
		inPeriod, t = end, end.UTC().Add(-time.Second)
	}
}

func (s *Schedule) offset(t time.Time) time.Duration {
	_, seconds := t.In(s.zone).Zone()
	return time.Duration(seconds) * time.Second
}
