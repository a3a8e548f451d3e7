package cron_test

import (
	"strings"
	"testing"
	"time"

	"skep/internal/sys/cron"
)

func parse(t *testing.T, expression, name string) (*cron.Schedule, *time.Location) {
	t.Helper()
	zone, err := cron.Zone(name)
	if err != nil {
		t.Fatal(err)
	}
	s, err := cron.Parse(expression, zone)
	if err != nil {
		t.Fatal(err)
	}
	return s, zone
}

func TestDaylightSaving(t *testing.T) {
	t.Parallel()
	const berlin, newYork, lordHowe, santiago = "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago"
	for _, c := range []struct{ name, zone, expression, after, want string }{
		{"skipped hour", berlin, "30 2 * * *", "2024-03-30T03:00:00+01:00", "03-31 03:00+0200, 04-01 02:30+0200"},
		{"repeated hour", berlin, "30 2 * * *", "2024-10-26T03:00:00+02:00", "10-27 02:30+0200, 10-28 02:30+0100"},
		{"from within the repeated hour", berlin, "30 2 * * *", "2024-10-27T02:10:00+01:00", "10-28 02:30+0100"},
		{"several skipped times", berlin, "0,30 2,3 * * *", "2024-03-31T01:00:00+01:00", "03-31 03:00+0200, 03-31 03:30+0200"},
		{"hourly, forward", berlin, "30 * * * *", "2024-03-31T01:00:00+01:00", "03-31 01:30+0100, 03-31 03:30+0200"},
		{"hourly, back", berlin, "@hourly", "2024-10-27T01:30:00+02:00", "10-27 02:00+0200, 10-27 02:00+0100, 10-27 03:00+0100"},
		{"end of a leap year", berlin, "@daily", "2040-12-30T12:00:00+01:00", "12-31 00:00+0100, 01-01 00:00+0100"},
		{"skipped hour", newYork, "0 2 * * sun", "2024-03-04T00:00:00-05:00", "03-10 03:00-0400, 03-17 02:00-0400"},
		{"repeated hour", newYork, "0 1 * * *", "2024-11-03T00:00:00-04:00", "11-03 01:00-0400, 11-04 01:00-0500"},
		{"after the repeated hour", newYork, "0 2 * * *", "2024-11-03T00:00:00-04:00", "11-03 02:00-0500, 11-04 02:00-0500"},
		{"skipped half hour", lordHowe, "15 2 * * *", "2024-10-06T00:00:00+10:30", "10-06 02:30+1100, 10-07 02:15+1100"},
		{"repeated half hour", lordHowe, "45 1 * * *", "2024-04-07T00:00:00+11:00", "04-07 01:45+1100, 04-08 01:45+1030"},
		{"skipped midnight", santiago, "@daily", "2024-09-07T12:00:00-04:00", "09-08 01:00-0300, 09-09 00:00-0300"},
		{"repeated hour", santiago, "30 23 * * *", "2024-04-06T12:00:00-03:00", "04-06 23:30-0300, 04-07 23:30-0400"},
		{"no zone", "", "0 0 29 2 *", "2024-02-29T00:00:00Z", "02-29 00:00+0000"},
	} {
		s, zone := parse(t, c.expression, c.zone)
		at, err := time.Parse(time.RFC3339, c.after)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for range strings.SplitSeq(c.want, ",") {
			at = s.Next(at)
			got = append(got, at.In(zone).Format("01-02 15:04-0700"))
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s, %s: got %s, want %s", c.zone, c.name, got, c.want)
		}
	}
}

func TestDailyTimeRunsOncePerDay(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago"} {
		for _, expression := range []string{"0 0 * * *", "45 1 * * *", "0 2 * * *", "15 2 * * *", "30 23 * * *"} {
			s, zone := parse(t, expression, name)
			day := time.Date(2039, 1, 1, 0, 0, 0, 0, time.UTC)
			at := time.Date(2038, 12, 31, 23, 59, 0, 0, zone)
			for ; day.Year() < 2042; day = day.AddDate(0, 0, 1) {
				if at = s.Next(at); at.In(zone).Format(time.DateOnly) != day.Format(time.DateOnly) {
					t.Fatalf("%s in %s: got %s, want a time on %s", expression, name, at.In(zone), day)
				}
			}
		}
	}
}

func TestSevenIsSunday(t *testing.T) {
	t.Parallel()
	for weekdays, want := range map[string]string{
		"7": "Sun", "sat,7": "Sat Sun", "5-7": "Fri Sat Sun", "1-7/3": "Mon Thu Sun", "2-7/2": "Tue Thu Sat",
		"0-7": "Mon Tue Wed Thu Fri Sat Sun", "*/7": "Sun",
		"mon-sun": "Mon Tue Wed Thu Fri Sat Sun", "fri-7": "Fri Sat Sun", "SAT-SUN": "Sat Sun", "sun-sun": "Sun",
	} {
		s, _ := parse(t, "0 7 * * "+weekdays, "")
		monday := time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
		var got []string
		for at := s.Next(monday); at.Before(monday.AddDate(0, 0, 7)); at = s.Next(at) {
			got = append(got, at.Format("Mon"))
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%s: got %s, want %s", weekdays, got, want)
		}
	}
}

func TestBadInputIsRefused(t *testing.T) {
	t.Parallel()
	for _, expression := range []string{
		"", "* * * *", "* * * * * *", "60 * * * *", "*/0 * * * *", ", * * * *", "0 0 30 2 *", "@every 1s", "@reboot",
		"* * * * 8", "* * * * 8-7", "* * * * 1-7/0", "* * * * 1-7/",
		"TZ=UTC", "CRON_TZ=UTC * * * * *", strings.Repeat("1,", 300) + "1 * * * *",
	} {
		if _, err := cron.Parse(expression, time.UTC); err == nil {
			t.Errorf("%q was accepted", expression)
		}
	}
	for _, name := range []string{"Local", "localtime", "Mars/Olympus", "../etc/passwd", "+02:00"} {
		if _, err := cron.Zone(name); err == nil {
			t.Errorf("zone %q was accepted", name)
		}
	}
}

func TestErrorsNameTheField(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		"x * * * *": `the minute "x" must be * or values from 0 to 59`, "0 24 * * *": `the hour "24"`,
		"0 0 * * fri-mon": `the weekday "fri-mon"`, "* * * *": "5 fields, not 4", "@reboot": "@reboot is not supported",
		"@every x": "@every is not supported",
	} {
		if _, err := cron.Parse(expression, time.UTC); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", expression, err, want)
		}
	}
}

func TestDoubt(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		"0 0 1-7 * */7": "Vixie cron requires both; it runs next on Tue 2024-01-02 00:00, Wed 2024-01-03 00:00",
		"0 0 */2 * mon": "Vixie cron requires both", "0 0 1,* * mon": "Vixie cron requires only one",
		"*/90 * * * *": "only the first value matches; it runs next on Mon 2024-01-01 01:00, Mon 2024-01-01 02:00",
		"0 */36 * * *": "the range of the hour",
		"*/60 * * * *": "", "0 0 */2 * *": "", "0 0 1 * mon": "", "0 0 ? * mon": "", "@daily": "",
	} {
		s, _ := parse(t, expression, "")
		got := s.Doubt(time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC))
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", expression, got, want)
		}
	}
}
