package command

import "testing"

func TestParseQuantities(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		parse func(string) (int64, error)
		in    string
		want  int64 // -1 for an error
	}{
		{ParseCPUs, "0.5", 500_000_000},
		{ParseCPUs, "2", 2_000_000_000},
		{ParseCPUs, "0.1", 100_000_000},
		{ParseCPUs, "1/4", 250_000_000},
		{ParseCPUs, "0.0000000001", -1},
		{ParseCPUs, "-1", -1},
		{ParseCPUs, "lots", -1},
		{ParseCPUs, "99999999999", -1},
		{ParseBytes, "512", 512},
		{ParseBytes, "512m", 512 << 20},
		{ParseBytes, "512MiB", 512 << 20},
		{ParseBytes, "512Mi", 512 << 20},
		{ParseBytes, "512 MB", 512 << 20},
		{ParseBytes, "1.5g", 3 << 29},
		{ParseBytes, "64KB", 64 << 10},
		{ParseBytes, "", -1},
		{ParseBytes, "-1m", -1},
		{ParseBytes, "m", -1},
		{ParseBytes, "99999p", -1},
		{ParseBytes, "NaN", -1},
	} {
		got, err := c.parse(c.in)
		if c.want < 0 {
			if err == nil {
				t.Errorf("%q: got %d, want an error", c.in, got)
			}
			continue
		}
		if err != nil || got != c.want {
			t.Errorf("%q: got %d, %v; want %d", c.in, got, err, c.want)
		}
	}
}
