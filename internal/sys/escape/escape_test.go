package escape

import (
	"os/exec"
	"strings"
	"testing"
)

func TestOnlyColoursPass(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"é\tplain\r\n":                               "é\tplain\n",
		"\x1b[1;31mred\x1b[0m\n":                     "\x1b[1;31mred\x1b[0m\n",
		"\x1b[38:5:9mleft on\n":                      "\x1b[38:5:9mleft on\x1b[0m\n",
		"\x1b[2J\x1b[H\x1b[?1049hcleared":            "cleared",
		"\x1b]0;title\a\x1b]52;c;eA==\x1b\\ok":       "ok",
		"\x1b[31mtput\x1b(B\x1b[0m":                  "\x1b[31mtput\x1b[0m",
		"\x1b7\x1b=\x1bMa\x0f\a\x1bP1$r\x1b\\b\x1b8": "ab",
		"\x1b[>4;2mkeys":                             "keys",
		"\x1bc\u009b2J\x9b\rover\b":                  `\u009b2J` + "\uFFFD" + `\rover\b`,
		"ends in the middle \x1b]0;ti":               `ends in the middle \x1b]0;ti`,
		"\x1b\x1b[K[2J":                              `\x1b[2J`,
	} {
		if got := OnlyColours(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestWithoutSequences(t *testing.T) {
	t.Parallel()
	if got := WithoutSequences("\x1b[2J\x1b[31mFATAL\x1b(B\x1b[m: é\n"); got != "FATAL: é\n" {
		t.Errorf("got %q", got)
	}
}

func TestArgumentWorksWhenPasted(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a b", "wow!now", "!!", "a!=b!!=c", "a\tb!c", "a\nb\n", "\x1b[2J\u202e", "\xff7", "$HOME `id` \"\\!'%s"} {
		// The second form is that of a command for ssh.
		command := "printf %s " + Argument(name)
		for _, line := range []string{command, "bash -c " + Argument(command)} {
			shell := exec.CommandContext(t.Context(), "bash", "--norc")
			shell.Env = []string{"PATH=/usr/bin:/bin", "HISTFILE=/dev/null"}
			shell.Stdin = strings.NewReader("set -o history -o histexpand\n" + Line(line) + "\n")
			if got, err := shell.CombinedOutput(); err != nil || string(got) != name {
				t.Errorf("%s: got %q (%v), want %q", line, got, err, name)
			}
		}
	}
}
