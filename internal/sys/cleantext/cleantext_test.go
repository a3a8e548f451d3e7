package cleantext

import (
	"strings"
	"testing"
)

func TestNormalize(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                          "",
		"a":                         "a",
		"\ufeff a b\t\r\n":          "a b",
		"\u00a0a\u200b":             "a",
		"  a\r\r\n\n  \ufeffb\rc":   "a\nb\nc",
		"\xff\xfea\x00\r\x00\n\x00": "a",
		"\xfe\xff\x00a\x00\n":       "a",
	} {
		if got := Normalize(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestReadFileStopsAtTheLimit(t *testing.T) {
	t.Parallel()
	if _, err := ReadFile("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than 64 KiB") {
		t.Errorf("got %v", err)
	}
}
