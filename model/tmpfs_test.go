package model_test

import (
	"testing"

	"skep/model"
)

func TestTmpfsOptionsNormalizeToJSON(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		``:                         ``,
		`null`:                     ``,
		`[]`:                       ``,
		`exec`:                     `[["exec"]]`,
		`noexec,,uid=1=2`:          `[["noexec"],["uid","1=2"]]`,
		` [["exec"], ["a","b,c"]]`: `[["exec"],["a","b,c"]]`,
	} {
		options, err := model.ParseTmpfsOptions(text)
		if got := model.FormatTmpfsOptions(options); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{`[`, `["exec"]`, `[[]]`, `[["a","b","c"]]`, `[[1]]`} {
		if _, err := model.ParseTmpfsOptions(text); model.KindOf(err) != model.Invalid {
			t.Errorf("%q: got %v, want an Invalid error", text, err)
		}
	}
}
